// SPDX-License-Identifier: Apache-2.0
// Gates: some changes need a whole tree at rest. A snapshot must find no right to write below it.
// A writer must learn of a quota that is set above him, or that a rename moves him under.
// The write fence needs all files at rest, also those without a name.
//
//   1  All write leases below are flushed. Writers go on, also while a holder stands still.
//   2  The gate closes: no write lease is given below, and no name moves in [78 a lease after the
//      list] [79 moved in after the list]. The leases are revoked, until none is left.
//   3  Moves that were proposed before are applied; nobody proposes another one meanwhile.
//   4  The change is proposed. The gate opens when it is applied.
//
// A writer may yield its lease in step 2, and keep its pages. It needs the lease to write them
// back, so it gets that again whenever it is recalled before step 4.
//
// A writer that is stopped at the gate does nothing else either, so a snapshot is one moment of
// the whole tree. Only stores into mappings go on. Gates are the leader's memory: after a crash the
// change begins anew.
// single-thread: the metad loop.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <vector>

#include "metad/sessions/state/clients.h"

namespace lumeofs::metad {

class Gates {
public:
    struct Gate {
        std::vector<InodeId> tops;
        bool holds_all = false;
        bool closed = false;
        bool drains = false;  // step 3
        bool is_proposed = false;
        bool allows_yield = true;
    };
    using GatePtr = std::shared_ptr<Gate>;  // of one mutation; null: it has needed none so far

    // `all_known`: no session may hold or land anything that the LeaseTable does not show.
    Gates(Clients& clients, std::function<bool()> all_known)
        : clients_(clients), all_known_(std::move(all_known)) {}

    // False: it is to be proposed now. Else the caller lets go of all that he blocks, and waits.
    bool stops(const wire::MutationT& mutation, GatePtr& gate);
    void wait(const GatePtr& gate, const Task& again);
    void open(GatePtr& gate);
    // Around the way of a mutation through the log.
    void proposed(const wire::MutationOpUnion& op);
    void applied(const wire::MutationOpUnion& op);

    bool bars_lease(SessionId session, InodeId ino) const;  // to write; then wait() without a gate
    // Rises whenever a limit is set, so that mounts know how long they may remember limits.
    uint64_t quota_epoch() const { return first_number(leader_.term) + limits_set_; }

private:
    std::vector<InodeId> tops_of(const wire::MutationT& mutation) const;
    bool is_behind_gate(InodeId ino) const;
    std::vector<InodeId> leases_below(const Gate& gate) const;
    void close(const GatePtr& gate);
    void watch(const GatePtr& gate, Nanos closed_at);
    void wake();

    Clients& clients_;
    LeaderCore& leader_ = clients_.leader;
    const std::function<bool()> all_known_;
    std::vector<GatePtr> closed_;
    std::vector<Task> waiting_;  // for any gate, or for the last move
    int moves_ = 0;              // proposed, and not applied
    uint64_t limits_set_ = 0;
};

}  // namespace lumeofs::metad
