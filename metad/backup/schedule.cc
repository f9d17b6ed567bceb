// SPDX-License-Identifier: Apache-2.0
#include "metad/backup/schedule.h"

#include <fmt/format.h>

#include "common/base/quantities.h"
#include "common/base/words.h"
#include "metad/namespace/records/backup_schedule.h"
#include "metad/namespace/records/restore.h"

namespace lumeofs::backup {
namespace {

constexpr size_t kFolderMax = 300;  // a record's size is bounded

std::optional<Nanos> time_of_day(std::string_view text) {
    const size_t colon = text.find(':');
    if (colon == std::string_view::npos) return std::nullopt;
    const uint64_t hour = parse_number(text.substr(0, colon)).value_or(24);
    const uint64_t minute = parse_number(text.substr(colon + 1)).value_or(60);
    if (hour >= 24 || minute >= 60) return std::nullopt;
    return static_cast<Nanos>(hour * 60 + minute) * kMinute;
}

std::string short_time(Nanos time) {
    for (const auto& [unit, mark] : {std::pair(kDay, 'd'), {kHour, 'h'}, {kMinute, 'm'}}) {
        if (time % unit == 0) return fmt::format("{}{}", time / unit, mark);
    }
    return fmt::format("{}s", time / kSecond);
}

}  // namespace

Result<Schedule> Schedule::parse(const Json& given) {
    const auto wrong = [&given](std::string_view key, std::string_view expected) {
        return Status(Errc::inval,
                      fmt::format("{} must be {}, not {}", key, expected, given[key].compact()));
    };
    const auto text = [&given](std::string_view key, const char* usual) {
        return given[key].is_null() ? usual : given[key].text();
    };
    Schedule out{given["to"].text()};
    if (!out.to.starts_with('/') || given["to"].compact().size() > kFolderMax)
        return wrong("to", "an absolute path on the hosts of the metads, of up to 298 bytes");
    const auto daily = time_of_day(text("daily", "02:00"));
    if (!daily) return wrong("daily", "a time of day in UTC, such as 02:00");
    out.daily = *daily;
    LFS_ASSIGN(out.retention.keep, parse_duration(text("keep", "30d")));
    if (out.retention.keep <= 0 || out.retention.keep > 36'500 * kDay)
        return wrong("keep", "a time such as 30d");
    out.retention.keep_full = parse_number(text("keep_full", "1")).value_or(0);
    if (out.retention.keep_full == 0) return wrong("keep_full", "1 or more");
    if (!given["log"].flag() && given["log_every"].is_null()) return out;
    LFS_ASSIGN(out.log_every, parse_duration(text("log_every", "1m")));
    if (out.log_every < kSecond || out.log_every > kHour)
        return wrong("log_every", "a time from 1s to 1h");
    return out;
}

Json Schedule::json() const {
    return {{"to", to},
            {"daily", fmt::format("{:02}:{:02}", daily / kHour, daily % kHour / kMinute)},
            {"keep", short_time(retention.keep)},
            {"keep_full", retention.keep_full},
            {"log_every", log_every == 0 ? Json() : Json(short_time(log_every))}};
}

Nanos Schedule::last_due(Nanos now, size_t rank) const {
    return now - (now - daily - static_cast<Nanos>(rank) * kHour) % kDay;
}

std::optional<Schedule> schedule_in(const metad::Records& records) {
    std::optional<Schedule> newest;
    for (const auto& stored : metad::record::BackupSchedule::load_all(records)) {
        if (newest && newest->since > stored.since) continue;
        if (const Result<Schedule> one = Schedule::parse(Json::parse(stored.definition))) {
            newest = *one;
            newest->since = stored.since;
        }
    }
    return newest;
}

Json restored_to(const metad::Records& records) {
    const auto point = metad::record::RestorePoint::load(records);
    return point ? Json(date_text(point->time)) : Json();
}

}  // namespace lumeofs::backup
