// SPDX-License-Identifier: Apache-2.0
#include "cli/mount_table.h"

#include <algorithm>
#include <cstdlib>
#include <sstream>

namespace lumeofs::cli {
namespace {

// The kernel writes a space as \040 and a backslash as \134.
std::string decode_octal(std::string field) {
    for (size_t at = 0; (at = field.find('\\', at)) != field.npos; ++at) {
        const long code = std::strtol(field.substr(at + 1, 3).c_str(), nullptr, 8);
        field.replace(at, 4, 1, static_cast<char>(code));
    }
    return field;
}

}  // namespace

std::vector<HostMount> parse_mount_table(const std::string& mountinfo) {
    std::vector<HostMount> table;
    std::istringstream lines(mountinfo);
    for (std::string line; std::getline(lines, line);) {
        std::vector<std::string> fields;
        std::istringstream parts(line);
        for (std::string field; std::getline(parts, field, ' ');)
            fields.push_back(decode_octal(field));
        const auto dash = std::ranges::find(fields, "-");
        if (dash - fields.begin() >= 6 && fields.end() - dash >= 3)
            table.push_back({fields[2], fields[4], dash[1], dash[2]});
    }
    return table;
}

const HostMount* lumeofs_mount_at(const std::vector<HostMount>& table, const std::string& path) {
    const HostMount* found = nullptr;
    for (const HostMount& mount : table) {
        if (found != nullptr && mount.point.size() < found->point.size()) continue;
        if (mount.point == "/" || (path + "/").starts_with(mount.point + "/")) found = &mount;
    }
    return found != nullptr && found->type == "fuse.lumeofs" ? found : nullptr;
}

}  // namespace lumeofs::cli
