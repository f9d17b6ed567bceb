// SPDX-License-Identifier: Apache-2.0
// The bounds and the order of a mount's activity report (`lumeofs top --by`). Pure.
#pragma once

#include <algorithm>

#include "common/wire/messages.h"

namespace lumeofs::wire {

inline constexpr size_t kActivityRowsMax = 32;  // in each list
inline constexpr size_t kCommandBytesMax = 64;
inline constexpr uint32_t kUnknownUid = UINT32_MAX;

// An operation counts as 4 kB of data, so that a stream outranks a light loop of small calls.
inline double activity_weight(double operations, double bytes) {
    return operations * 4'000 + bytes;
}

inline bool is_bounded(const ActivityT& report) {
    const auto fits = [](const auto& rows) {
        return rows.size() <= kActivityRowsMax && std::ranges::all_of(rows, [](const auto& row) {
                   return row->command.size() <= kCommandBytesMax;
               });
    };
    return fits(report.users) && fits(report.processes) && fits(report.files);
}

}  // namespace lumeofs::wire
