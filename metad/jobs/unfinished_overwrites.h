// SPDX-License-Identifier: Apache-2.0
// UnfinishedOverwrites: finds files whose write lease has ended without its last commit, and has
// the change log record them (metad/namespace/changes/overwrites.h). It compares the replicated
// overwriters with the leases, so it does not depend on how a lease has ended, or under which
// leader.
// single-thread: the metad loop.
#pragma once

#include "metad/jobs/base/job.h"

namespace lumeofs::metad {

class UnfinishedOverwrites final : public Job {
public:
    explicit UnfinishedOverwrites(const JobContext& context)
        : leader_(context.parts.leader), sessions_(context.parts.sessions) {}

    void tick() override;

private:
    Leader& leader_;
    SessionService& sessions_;
    InodeId checked_;  // the next tick continues after this file
    bool is_proposing_ = false;
};

}  // namespace lumeofs::metad
