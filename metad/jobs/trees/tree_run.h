// SPDX-License-Identifier: Apache-2.0
// TreeRun: carries one tree job from its committed record to its end, one batch at a time.
//
// Group 0 records the job in the audit log before the first batch. A leader that finds a job
// without progress records it, so a change of leader can repeat the record, but not omit it.
//
// A clone takes a snapshot, copies it into a hidden directory, and renames that. If it stops early,
// it removes the directory. Either way it deletes the snapshot before it ends.
// single-thread: the metad loop.
#pragma once

#include <optional>

#include "metad/jobs/base/job.h"
#include "metad/jobs/trees/tree_walk.h"

namespace lumeofs::metad {

class TreeRun {
public:
    // `running` counts the volume's jobs, which share the size of one batch.
    TreeRun(const JobContext& context, uint64_t id, const size_t& running);

    bool has_ended() const { return has_ended_; }

private:
    using Then = std::function<void(const wire::MetaReplyT&, const Status&)>;

    Task continuation();
    void advance();
    Status check_rights() const;
    uint64_t own_snapshot() const;
    void announce();
    void begin_walk();
    void walk();
    bool read_ahead(size_t steps_wanted);
    void stop(const Status& why);
    void end();
    template <typename Op>
    void propose(Op op, const Then& then = {});

    const JobContext context_;
    const LeaderParts& parts_ = context_.parts;
    Leader& leader_ = parts_.leader;
    const uint64_t id_;
    const size_t& running_;
    wire::TreeJobT job_;
    uint64_t own_snapshot_ = 0;
    std::optional<TreeWalk> walk_;
    Status failure_;  // not in the record yet
    bool has_ended_ = false;
    bool is_announced_ = false;
    bool is_undoing_ = false;
    bool is_walk_over_ = false;
    bool keeps_snapshot_ = false;  // it could not be deleted
    Lifetime lifetime_;
};

}  // namespace lumeofs::metad
