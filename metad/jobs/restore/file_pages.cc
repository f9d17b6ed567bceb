// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/restore/file_pages.h"

#include <fmt/format.h>

#include <charconv>

namespace lumeofs::metad {

std::string encode_file_page(const std::set<FileVersion>& files) {
    std::string word = "files";
    FileVersion last;
    for (const FileVersion& file : files) {
        const std::string entry = file.snapshot == last.snapshot
                                      ? fmt::format(" {:x}", file.ino.value - last.ino.value)
                                      : fmt::format(" s{:x} {:x}", file.snapshot, file.ino.value);
        if (word.size() + entry.size() > kFilePageBytes) break;
        word += entry;
        last = file;
    }
    return word;
}

bool is_file_page(std::string_view word) { return word.starts_with("files "); }

std::vector<FileVersion> decode_file_page(std::string_view word) {
    std::vector<FileVersion> files;
    FileVersion last;
    for (size_t at = word.find(' '); at != std::string_view::npos; at = word.find(' ', at + 1)) {
        const bool is_snapshot = word.substr(at + 1).starts_with('s');
        const std::string_view digits = word.substr(at + (is_snapshot ? 2 : 1));
        uint64_t number = 0;
        if (std::from_chars(digits.data(), digits.data() + digits.size(), number, 16).ec !=
            std::errc())
            break;
        if (is_snapshot) {
            last = {number, {}};
        } else {
            last.ino.value += number;
            files.push_back(last);
        }
    }
    return files;
}

}  // namespace lumeofs::metad
