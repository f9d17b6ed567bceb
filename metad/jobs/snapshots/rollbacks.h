// SPDX-License-Identifier: Apache-2.0
// Rollbacks: the durable record of a volume's latest snapshot rollback, and its execution.
//
// Every leader that finds the state `running` saves the tree in a new snapshot and begins a new
// attempt, because only that snapshot has what clients wrote during the previous attempt.
// single-thread: the metad loop.
#pragma once

#include <memory>

#include "metad/jobs/base/job.h"
#include "metad/jobs/snapshots/snapshot_trouble.h"
#include "metad/namespace/records/rollback.h"

namespace lumeofs::metad {

class RollbackRun;

class Rollbacks final : public Job {
public:
    explicit Rollbacks(const JobContext& context);

    void start(InodeId dir, uint64_t snapshot, const ApiDone& done);
    void cancel(const ApiDone& done);  // also dismisses a failure
    Json json() const;
    bool needs(uint64_t snapshot) const;  // for an attempt that runs or is to be repeated
    void add_trouble(std::vector<SnapshotTrouble>* found) const;
    void tick() override;

private:
    using State = record::Rollback::State;

    State state() const { return record_.state; }
    bool is_unfinished() const;
    std::string name_of_snapshot(uint64_t id) const;
    void save(record::Rollback next, const std::function<void(const Status&)>& then);
    void save_tree();
    void run_attempt(uint64_t saved);
    void conclude(const Status& status);

    const EventSink report_event_;
    Leader& leader_;
    NamespaceService& names_;
    record::Rollback record_;  // as committed
    uint64_t serial_ = record_.serial;
    std::optional<record::Rollback> proposed_;
    uint64_t attempt_ = 0;  // rises when one ends, which cuts off its callbacks
    bool is_attempting_ = false;
    std::shared_ptr<RollbackRun> run_;
    std::shared_ptr<RollbackRun> cancelled_;  // it completes the entries that it has begun
    std::vector<std::string> skipped_paths_;  // known only to the leader that ran the attempt
};

}  // namespace lumeofs::metad
