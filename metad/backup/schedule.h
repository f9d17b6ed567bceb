// SPDX-License-Identifier: Apache-2.0
// Schedule: when and where each metad writes backups. It is a record, so all metads have it, and
// it needs no timer of the host.
// Pure.
#pragma once

#include <optional>

#include "common/admin/json.h"
#include "common/backup/folder.h"
#include "metad/namespace/records/records.h"

namespace lumeofs::backup {

inline constexpr Nanos kLateAfter = 26 * kHour;

struct Schedule {
    std::string to;
    Nanos daily = 2 * kHour;  // after midnight, UTC
    Retention retention = {};
    Nanos log_every = 0;  // 0: the log is not copied
    Nanos since = 0;

    // Of {"to", "daily", "keep", "keep_full", "log", "log_every"}; inval says what was expected.
    static Result<Schedule> parse(const Json& given);
    Json json() const;
    // The last time at which a backup was due. The metads are an hour apart, by their `rank`.
    Nanos last_due(Nanos now, size_t rank) const;
};

// The newest valid one.
std::optional<Schedule> schedule_in(const metad::Records& records);
Json restored_to(const metad::Records& records);  // a date, or null

}  // namespace lumeofs::backup
