// SPDX-License-Identifier: Apache-2.0
// LeaseLengths: how long a leader's leases last, and how long it waits for its predecessor's.
//
// The lengths follow from election_timeout, so they can differ between successive leaders.
// Invariant: no node lease in force is longer than the replicated record, which is kNodeLease while
// there is none. A leader raises the record before it grants a longer lease, and lowers it only
// after all earlier leases have expired. Until then, LeaderCore::settings has the recorded lengths.
//
// Each volume keeps its own record::LongestNodeLease.
// single-thread: the metad loop.
#pragma once

#include "common/base/limits.h"

namespace lumeofs::metad {

class LeaderCore;

class LeaseLengths {
public:
    explicit LeaseLengths(LeaderCore& leader) : leader_(leader) {}
    void inherit();  // once, when the leadership begins
    void tick();     // requires: the metadata is known to be current

    Nanos granted_to_nodes() const;
    Nanos granted_to_clients() const;

private:
    Nanos recorded() const;

    LeaderCore& leader_;
    Nanos own_node_lease_ = 0, own_client_lease_ = 0;
    Nanos inherited_until_ = 0;
    bool is_proposing_ = false;
};

}  // namespace lumeofs::metad
