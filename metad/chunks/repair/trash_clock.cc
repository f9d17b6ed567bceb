// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/repair/trash_clock.h"

#include "metad/namespace/apply/command_time.h"
#include "metad/namespace/records/upkeep.h"

namespace lumeofs::metad {

TrashClock::TrashClock(LeaderCore& leader)
    : leader_(leader), now_(leader.state.last_now_ns()), ticked_at_(leader.loop.now()) {
    if (const auto saved = record::TrashTime::load(leader.records())) now_ = saved->time;
}

// Nothing ages before the oldest entry was removed, the oldest change was recorded, or the oldest
// lock in force was taken.
Nanos TrashClock::start_of_oldest(Nanos cluster) const {
    const std::vector<TrashRow> oldest = leader_.state.trash_after(0, 1);
    const Nanos removed =
        std::min(oldest.empty() ? cluster : static_cast<Nanos>(oldest.front().entry),
                 leader_.state.oldest_change_time().value_or(INT64_MAX));
    const auto locks = leader_.state.snapshot_locks(now_);
    return locks.count == 0 ? removed : std::min(removed, locks.first_taken);
}

Nanos TrashClock::now() const {
    if (!leader_.format().has(Feature::clock_corrections)) return now_;
    return leader_.retention_time();
}

void TrashClock::tick() {
    if (!leader_.format().has(Feature::clock_corrections)) return catch_up();
    // The next leader takes all the time since the last command for a step.
    const bool is_idle = leader_.cluster_time() - leader_.state.last_now_ns() > kTimeStepFollowed;
    if (is_idle || leader_.has_unrecorded_step())
        save(record::TrashTime{leader_.retention_time()}.save());
}

void TrashClock::save(const RecordChange& change) {
    if (std::exchange(saving_, true)) return;
    leader_.propose(change, [this](const Status&) { saving_ = false; });
}

void TrashClock::catch_up() {
    const Nanos cluster = leader_.cluster_time();
    const Nanos elapsed = leader_.loop.now() - ticked_at_;
    ticked_at_ += elapsed;
    now_ += elapsed + elapsed / 16;
    if (cluster - now_ > kTimeStepFollowed) now_ = std::max(now_, start_of_oldest(cluster));
    const bool lags = cluster - now_ > kTimeStepFollowed;
    if (!lags) now_ = cluster;

    const auto saved = record::TrashTime::load(leader_.records());
    // Apply ends locks by the saved time.
    const Nanos age = saved ? now_ - saved->time : 0;
    const bool is_old = age >= kTimeStepFollowed ||
                        (age >= kMinute && leader_.state.snapshot_locks(now_).count != 0);
    const bool is_current = saved ? lags && !is_old : !lags;
    if (is_current) return;
    const record::TrashTime current{now_};
    save(lags ? current.save() : current.erase());
}

}  // namespace lumeofs::metad
