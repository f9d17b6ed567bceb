// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/change_health.h"

#include <fmt/format.h>

#include "common/base/text.h"
#include "common/base/words.h"
#include "common/wire/mirror.h"
#include "metad/admin/health/diagnose.h"
#include "metad/service/leader.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kWatchLagMax = 10 * kSecond;
constexpr Nanos kWatchGapShownFor = kHour;
constexpr size_t kWatchersNamed = 10;

Problem dropped_changes(const ChangeFacts& facts, Nanos age) {
    Problem problem{"CHANGES_DROPPED",
                    "",
                    fmt::format("the change log reaches back {} instead of {}: {}",
                                time_text(age),
                                time_text(facts.retention.keep),
                                facts.lacked_space
                                    ? "the metadata disks were full"
                                    : "it is limited to " + size_text(facts.retention.max_bytes))};
    if (!facts.lacked_space) {
        problem.next = {{"raise the limit",
                         fmt::format("lumeofs changes keep --max-size {}M",
                                     (2 * facts.retention.max_bytes >> 20) + 1)}};
    }
    return problem;
}

// The gap of a mirror's update is no fault. A watcher may meet the last one after the promotion.
bool shows_gap(const ChangeFacts& facts, const wire::WatchReportT& report) {
    const bool is_update =
        facts.primary_for && *facts.primary_for < report.gap_age_ns + kWatchLagMax;
    return report.gaps > 0 && report.gap_age_ns < kWatchGapShownFor && !is_update;
}

std::optional<Problem> late_watcher(const ChangeFacts& facts, const ChangeFacts::Watcher& one) {
    Problem problem{"INOTIFY_BEHIND", "session " + one.session.to_string(), one.name};
    if (one.report.log_is_off) {
        problem.title += " raises no inotify events: the change log is off";
        problem.next = {{"turn it on", "lumeofs changes keep 1h"}};
    } else if (one.report.lag_ns >= kWatchLagMax) {
        problem.title += " raises inotify events " + time_text(one.report.lag_ns) + " late";
    } else if (shows_gap(facts, one.report)) {
        problem.title += " missed inotify events " + time_text(one.report.gap_age_ns) + " ago";
        problem.next = {{"let its programs scan their directories", ""}};
    } else {
        return std::nullopt;
    }
    return problem;
}

}  // namespace

ChangeFacts gather_changes(Leader& leader) {
    ChangeFacts facts;
    facts.retention = leader.state.change_retention();
    if (const ChangeLogHead& head = leader.state.change_log_head(); head.early_time != 0) {
        const Nanos age = std::abs(leader.cluster_time() - head.early_time);
        if (age < facts.retention.keep) facts.dropped_age = age;
        facts.lacked_space = head.lacked_space;
    }
    if (const wire::MirrorStateT mirror = leader.state.mirror();
        mirror.role != wire::MirrorRole::none) {
        const bool follows = mirror.role == wire::MirrorRole::following;
        facts.primary_for = follows ? 0 : leader.cluster_time() - mirror.since_ns;
    }
    for (const auto& [id, live] : leader.clients.sessions) {
        if (!live.traffic.watch || !live.peer || live.ending) continue;
        const SessionRow row = leader.state.session(id).value_or(SessionRow());
        facts.watchers.push_back({id, excerpt(row.host + ":" + row.mount), *live.traffic.watch});
    }
    return facts;
}

void diagnose_changes(const ChangeFacts& facts, std::vector<Problem>& found) {
    if (facts.dropped_age) found.push_back(dropped_changes(facts, *facts.dropped_age));
    size_t named = 0;
    for (const ChangeFacts::Watcher& one : facts.watchers) {
        std::optional<Problem> problem = late_watcher(facts, one);
        if (problem && ++named <= kWatchersNamed) found.push_back(std::move(*problem));
    }
}

}  // namespace lumeofs::metad
