// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/records/file_page.h"

#include <fmt/format.h>

#include <charconv>

#include "metad/namespace/records/row_access.h"

namespace lumeofs::metad::record {

FilePage::FilePage(uint64_t generation, const std::set<FileVersion>& files)
    : generation_(generation), encoded_("files") {
    FileVersion last;
    for (const FileVersion& file : files) {
        const std::string entry = file.snapshot == last.snapshot
                                      ? fmt::format(" {:x}", file.ino.value - last.ino.value)
                                      : fmt::format(" s{:x} {:x}", file.snapshot, file.ino.value);
        if (encoded_.size() + entry.size() > kBytesMax) break;
        encoded_ += entry;
        last = file;
    }
}

std::vector<FileVersion> FilePage::files() const {
    const std::string_view word = encoded_;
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

std::vector<FilePage> FilePage::load_all(const Records& records) {
    std::vector<FilePage> found;
    for (const DirectiveRow& row : rows_of(records, Kind::backup)) {
        if (row.word.starts_with("files ")) found.push_back(FilePage(row));
    }
    return found;
}

RecordChange FilePage::save() const {
    return RecordChange({.kind = Kind::backup, .word = encoded_, .amount = generation_});
}

}  // namespace lumeofs::metad::record
