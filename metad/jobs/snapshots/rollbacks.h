// SPDX-License-Identifier: Apache-2.0
// Rollbacks: the durable record of a volume's latest snapshot rollback, and its execution.
//
// The record is a directive of the kind snapshot_schedule with node 0. Its word is JSON, and its
// amount a serial number: the highest counts, and the others are withdrawn afterwards.
// Every leader that finds the state `running` saves the tree in a new snapshot and begins a new
// attempt, because only that snapshot has what clients wrote during the previous attempt.
// single-thread: the metad loop.
#pragma once

#include <memory>

#include "metad/admin/health/facts.h"
#include "metad/admin/here.h"

namespace lumeofs::metad {

class RollbackRun;

class Rollbacks {
public:
    Rollbacks(Here& here, const LeaderParts& parts);

    void start(InodeId dir, uint64_t snapshot, const ApiDone& done);
    void cancel(const ApiDone& done);  // also dismisses a failure
    Json json() const;
    bool needs(uint64_t snapshot) const;  // for an attempt that runs or is to be repeated
    void add_trouble(std::vector<SnapshotTrouble>* found) const;
    void tick();

private:
    std::string state() const { return record_["state"].text(); }
    bool is_unfinished() const;
    std::string name_of_snapshot(std::string_view key) const;
    void save(const Json& record, const std::function<void(const Status&)>& then);
    void save_tree();
    void run_attempt(uint64_t saved);
    void conclude(const Status& status);

    Here& here_;
    Leader& leader_;
    NamespaceService& names_;
    Json record_;  // as committed; null: there has been no rollback
    uint64_t serial_ = 0;
    std::optional<Json> proposed_;
    uint64_t attempt_ = 0;  // rises when one ends, which cuts off its callbacks
    bool is_attempting_ = false;
    std::shared_ptr<RollbackRun> run_;
    std::shared_ptr<RollbackRun> cancelled_;  // it completes the entries that it has begun
    std::vector<std::string> skipped_paths_;  // known only to the leader that ran the attempt
};

}  // namespace lumeofs::metad
