// SPDX-License-Identifier: Apache-2.0
// SnapshotSchedules: takes and expires the scheduled snapshots of one volume.
//
// A schedule has no durable state besides its record: the name of its newest snapshot says when
// the next is due, so a new leader neither repeats nor skips one.
//
// Retention counts snapshots and ignores their age, and a leader whose clock has jumped waits a
// full interval of monotonic time. A wrong clock therefore cannot wipe the history.
// single-thread: the metad loop.
#pragma once

#include <map>

#include "metad/jobs/base/job.h"
#include "metad/jobs/snapshots/rollbacks.h"
#include "metad/namespace/records/snapshot_schedule.h"

namespace lumeofs::metad {

std::string snapshot_time_text(Nanos wall);  // "20270131T140000Z"

using record::SnapshotSchedule;

class SnapshotSchedules final : public Job {
public:
    SnapshotSchedules(const JobContext& context, const Rollbacks& rollbacks)
        : leader_(context.parts.leader), names_(context.parts.names), rollbacks_(rollbacks) {}

    std::vector<SnapshotSchedule> all() const;
    Json json(const SnapshotSchedule& schedule, const std::string& path) const;
    void add_trouble(std::vector<SnapshotTrouble>* found) const;
    void tick() override;

private:
    using Key = std::pair<InodeId, Nanos>;
    struct State {
        std::optional<Nanos> busy_since;
        Nanos rests_until = 0;
        std::optional<std::pair<int64_t, SnapshotSchedule>> settled;  // for this period
        std::optional<std::pair<Nanos, Nanos>> taken;                 // monotonic and wall clock
        std::string trouble;
    };
    std::vector<SnapshotRow> own_snapshots(const SnapshotSchedule& schedule) const;  // oldest first
    std::string trouble_of(const SnapshotSchedule& schedule) const;
    bool is_current(const SnapshotSchedule& schedule) const;
    void look_at(const SnapshotSchedule& schedule, bool may_take);
    void take(const SnapshotSchedule& schedule);
    void expire(const SnapshotSchedule& schedule, const SnapshotRow& snapshot);
    void carry_out(const SnapshotSchedule& schedule, wire::MutationOpUnion op, uint64_t expired);

    Leader& leader_;
    NamespaceService& names_;
    const Rollbacks& rollbacks_;
    std::map<Key, State> states_;
};

}  // namespace lumeofs::metad
