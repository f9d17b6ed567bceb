// SPDX-License-Identifier: Apache-2.0
// StopDrain: revokes all write leases while the cluster is stopped (record::ClusterStop), and
// collects the clients' confirmations (metad/sessions/stop_confirmations.h).
//
// No leader grants a write lease while the record exists, across elections and restarts.
// single-thread: the metad loop.
#pragma once

#include <set>

#include "metad/jobs/base/job.h"

namespace lumeofs::metad {

class StopDrain : public Job {
public:
    explicit StopDrain(const JobContext& context) : leader_(context.parts.leader) {}

    void tick() override;

private:
    void forget_ended_sessions();

    Leader& leader_;
    size_t next_checked_ = 0;
    std::set<InodeId> recalled_;  // and not returned yet
};

}  // namespace lumeofs::metad
