// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/snapshots/snapshot_schedules.h"

#include "common/base/quantities.h"
#include "common/base/text.h"
#include "common/base/words.h"
#include "metad/jobs/base/paths.h"
#include "metad/namespace/retention/scheduled_names.h"
#include "metad/service/namespace_service.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kScheduleRetryAfter = kMinute;
constexpr Nanos kScheduleStuckAfter = 5 * kMinute;

// Periods count from midnight UTC of Monday, 1969-12-29, so that weeks begin on a Monday.
constexpr Nanos kMondayBeforeEpoch = 3 * kDay;
int64_t period_at(Nanos wall, Nanos every) { return (wall + kMondayBeforeEpoch) / every; }

// The wall clock of the leader that took it; the cluster's time may have been ahead.
Nanos scheduled_time(const SnapshotRow& snapshot) {
    std::string date = snapshot.name.substr(snapshot.name.rfind('-') + 1);
    date.insert(13, ":").insert(11, ":").insert(6, "-").insert(4, "-");
    const Result<Nanos> time = parse_date(date);
    return time ? *time : snapshot.created;
}

// The newest snapshot may be slightly ahead, by another leader's clock. One far ahead is ignored.
bool is_snapshot_due(const std::vector<SnapshotRow>& own, Nanos wall, Nanos every) {
    if (own.empty()) return true;
    const Nanos last = scheduled_time(own.back());
    return period_at(wall, every) > period_at(last, every) || last - wall > every;
}

}  // namespace

std::string snapshot_time_text(Nanos wall) {
    std::string text = date_text(wall);
    std::erase_if(text, [](char c) { return c == '-' || c == ':'; });
    return text;
}

std::vector<SnapshotSchedule> SnapshotSchedules::all() const {
    return SnapshotSchedule::load_all(leader_.records());
}

bool SnapshotSchedules::is_current(const SnapshotSchedule& schedule) const {
    return SnapshotSchedule::load(leader_.records(), schedule.dir, schedule.every) == schedule;
}

std::vector<SnapshotRow> SnapshotSchedules::own_snapshots(const SnapshotSchedule& schedule) const {
    const std::string prefix = fmt::format("{}{}-", kScheduledPrefix, schedule.interval());
    std::vector<SnapshotRow> rows =
        leader_.state.snapshots(schedule.after, UINT32_MAX, schedule.dir);
    std::erase_if(rows, [&prefix](const SnapshotRow& row) {
        return !row.name.starts_with(prefix) || !is_scheduled_name(row.name);
    });
    return rows;
}

std::string SnapshotSchedules::trouble_of(const SnapshotSchedule& schedule) const {
    if (leader_.state.inode(schedule.dir).value_or(wire::AttrT()).nlink == 0)
        return "its directory was removed";
    const auto found = states_.find({schedule.dir, schedule.every});
    if (found == states_.end()) return "";
    const State& state = found->second;
    const Nanos waited = state.busy_since ? leader_.loop.now() - *state.busy_since : 0;
    return waited > kScheduleStuckAfter ? "it has waited for clients for " + time_text(waited)
                                        : state.trouble;
}

Json SnapshotSchedules::json(const SnapshotSchedule& schedule, const std::string& path) const {
    const std::vector<SnapshotRow> own = own_snapshots(schedule);
    const Nanos wall = leader_.loop.wall_now(), every = schedule.every;
    const Nanos next =
        is_snapshot_due(own, wall, every)
            ? wall
            : (period_at(scheduled_time(own.back()), every) + 1) * every - kMondayBeforeEpoch;
    return {{"path", path},
            {"inode", schedule.dir.to_string()},
            {"every", schedule.interval()},
            {"every_seconds", every / kSecond},
            {"keep", schedule.keep},
            {"lock", schedule.lock == 0 ? Json() : Json(span_text(schedule.lock))},
            {"lock_seconds", schedule.lock == 0 ? Json() : Json(schedule.lock / kSecond)},
            {"snapshots", own.size()},
            {"last_at", own.empty() ? Json() : Json(date_text(own.back().created))},
            {"next_at", date_text(next)},
            {"trouble", Json::unless_empty(trouble_of(schedule))}};
}

void SnapshotSchedules::add_trouble(std::vector<SnapshotTrouble>* found) const {
    Paths paths(leader_.state);
    for (const SnapshotSchedule& schedule : all()) {
        const std::string why = trouble_of(schedule);
        if (why.empty()) continue;
        const std::string path = paths.called(schedule.dir), interval = schedule.interval();
        found->push_back(
            {false,
             fmt::format("{} {}", path, interval),
             fmt::format("the {} snapshot schedule of {} fails: {}", interval, path, why),
             fmt::format(
                 "lumeofs snapshot schedule {} --every {} --end",
                 path.starts_with('/') ? shell_word(path) : "--inode " + schedule.dir.to_string(),
                 interval)});
    }
}

void SnapshotSchedules::tick() {
    const std::vector<SnapshotSchedule> schedules = all();
    std::erase_if(states_, [&](const auto& known) {
        const auto key_of = [](const SnapshotSchedule& one) { return Key(one.dir, one.every); };
        return !known.second.busy_since &&
               !std::ranges::binary_search(schedules, known.first, {}, key_of);
    });
    for (const SnapshotSchedule& schedule : schedules)
        leader_.loop.post(leader_.guarded([this, schedule] { look_at(schedule, true); }));
}

// Expiry comes first: it may make room for the next snapshot.
void SnapshotSchedules::look_at(const SnapshotSchedule& schedule, bool may_take) {
    State& state = states_[{schedule.dir, schedule.every}];
    const Nanos now = leader_.loop.now(), wall = leader_.loop.wall_now();
    const std::pair standing(period_at(wall, schedule.every), schedule);
    if (state.busy_since || now < state.rests_until || state.settled == standing) return;
    if (leader_.state.inode(schedule.dir).value_or(wire::AttrT()).nlink == 0) return;
    const std::vector<SnapshotRow> own = own_snapshots(schedule);
    for (size_t i = 0; i + schedule.keep < own.size(); ++i) {
        if (!rollbacks_.needs(own[i].id) &&
            leader_.state.locked_until(own[i].id, leader_.recorded_time()) == 0)
            return expire(schedule, own[i]);
    }
    if (!is_snapshot_due(own, wall, schedule.every)) {
        state.trouble.clear();
        state.settled = standing;
        return;
    }
    if (state.taken && now - state.taken->first < schedule.every) {
        const Nanos jump = (wall - state.taken->second) - (now - state.taken->first);
        if (std::abs(jump) > schedule.every / 2) return;
    }
    if (may_take) take(schedule);
}

void SnapshotSchedules::take(const SnapshotSchedule& schedule) {
    wire::MakeSnapshotT make;
    make.dir = schedule.dir.value;
    make.lock_ns = schedule.lock;
    make.name = fmt::format("{}{}{}-{}",
                            kScheduleMark,
                            kScheduledPrefix,
                            schedule.interval(),
                            snapshot_time_text(leader_.loop.wall_now()));
    wire::MutationOpUnion op;
    op.Set(std::move(make));
    carry_out(schedule, std::move(op), 0);
}

void SnapshotSchedules::expire(const SnapshotSchedule& schedule, const SnapshotRow& snapshot) {
    wire::RemoveSnapshotT remove;
    remove.dir = schedule.dir.value;
    remove.name = snapshot.name;
    wire::MutationOpUnion op;
    op.Set(std::move(remove));
    carry_out(schedule, std::move(op), snapshot.id);
}

// Recalls may take long, so the schedule is checked again just before the proposal.
void SnapshotSchedules::carry_out(const SnapshotSchedule& schedule,
                                  wire::MutationOpUnion op,
                                  uint64_t expired) {
    const Key key(schedule.dir, schedule.every);
    states_[key].busy_since = leader_.loop.now();
    const auto answered = [=, this](const wire::MetaReplyT& reply) {
        State& state = states_[key];
        const Nanos now = leader_.loop.now();
        const auto code = static_cast<Errc>(reply.errc);
        state.busy_since.reset();
        if (code == Errc::ok) {
            state.trouble.clear();
            if (expired == 0) state.taken = {now, leader_.loop.wall_now()};
            return leader_.loop.post(
                leader_.guarded([this, schedule] { look_at(schedule, false); }));
        }
        if (code == Errc::canceled || code == Errc::noent || code == Errc::not_leader) return;
        state.trouble = fmt::format("cannot {} a snapshot: {}",
                                    expired == 0 ? "take" : "delete",
                                    reply.text.empty() ? errc_text(code) : reply.text);
        state.rests_until = now + std::min(schedule.every, kScheduleRetryAfter);
    };
    names_.carry_out(std::move(op), answered, [=, this] {
        const bool is_needed = expired != 0 && rollbacks_.needs(expired);
        return is_current(schedule) && !is_needed ? Status() : Status(Errc::canceled);
    });
}

}  // namespace lumeofs::metad
