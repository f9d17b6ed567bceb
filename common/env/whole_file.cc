// SPDX-License-Identifier: Apache-2.0
#include "common/env/whole_file.h"

#include <cerrno>
#include <cstdio>
#include <cstring>

namespace lumeofs {

Result<std::string> read_whole_file(const std::string& path, size_t size_max) {
    FILE* file = std::fopen(path.c_str(), "re");
    if (!file) return Status(Errc::io, path + ": " + std::strerror(errno));
    std::string text;
    char piece[65'536];
    size_t count = 0;
    while (text.size() <= size_max && (count = std::fread(piece, 1, sizeof piece, file)) > 0)
        text.append(piece, count);
    const bool has_failed = std::ferror(file) != 0;
    std::fclose(file);
    if (has_failed) return Status(Errc::io, "cannot read " + path);
    if (text.size() > size_max)
        return Status(Errc::inval, path + " has more than " + std::to_string(size_max) + " bytes");
    return text;
}

}  // namespace lumeofs
