// SPDX-License-Identifier: Apache-2.0
// Schedule: when and where each metad writes backups. It is a directive, so all metads have it, and
// it needs no timer of the host.
//
// Its word is the schedule as JSON; of several the newest counts. The row kRestored of the same
// kind says to which time a restore has brought the metadata back; metad/admin/review.h has more.
// Pure.
#pragma once

#include <optional>

#include "common/admin/json.h"
#include "common/backup/folder.h"
#include "metad/namespace/tables/rows.h"

namespace lumeofs::backup {

inline constexpr auto kDirective = wire::DirectiveKind::backup;
inline constexpr std::string_view kRestored = "restored";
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

inline bool is_schedule(const metad::DirectiveRow& row) {
    return row.kind == kDirective && row.word.starts_with('{');
}
std::optional<Schedule> schedule_in(const std::vector<metad::DirectiveRow>& directives);
Json restored_to(const std::vector<metad::DirectiveRow>& directives);  // a date, or null

}  // namespace lumeofs::backup
