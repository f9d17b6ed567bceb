// SPDX-License-Identifier: Apache-2.0
// The names of scheduled snapshots: auto-INTERVAL-TIME, such as auto-1h-20270131T140000Z.
//
// Retention deletes by name, so from format 2 on only a schedule can give a snapshot such a name.
// The leader marks its request with a prefix that no valid name has. Pure; part of the log format.
#pragma once

#include <algorithm>
#include <string_view>

namespace lumeofs::metad {

inline constexpr std::string_view kScheduledPrefix = "auto-";
inline constexpr std::string_view kScheduleMark = "/";

inline bool is_scheduled_name(std::string_view name) {
    constexpr std::string_view kTime = "-00000000T000000Z";
    if (!name.starts_with(kScheduledPrefix)) return false;
    name.remove_prefix(kScheduledPrefix.size());
    const size_t unit = name.find_first_not_of("0123456789");
    if (unit == 0 || unit != name.find_first_of("smhd") || unit >= name.size()) return false;
    return std::ranges::equal(name.substr(unit + 1), kTime, [](char given, char expected) {
        return expected == '0' ? given >= '0' && given <= '9' : given == expected;
    });
}

}  // namespace lumeofs::metad
