// SPDX-License-Identifier: Apache-2.0
// StopDrain: revokes all write leases while the cluster is stopped (record::ClusterStop).
//
// No leader grants a write lease while the record exists, and a client buffers changes only under
// one. So once all sessions have attached and no write lease is left, every acknowledged change is
// durable. That stays true across elections and restarts, until the record is erased.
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
    Leader& leader_;
    std::set<InodeId> recalled_;  // and not returned yet
};

}  // namespace lumeofs::metad
