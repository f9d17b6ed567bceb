// SPDX-License-Identifier: Apache-2.0
// LoanRecalls: gets quota loans back for an operation that needs their inodes
// (metad/namespace/quotas/quota_loans.h).
//
// A borrower commits its log and returns the rest. It forfeits its loans when it would lose a write
// lease (session_fencing.h). Nothing is lent from the account meanwhile, nor shortly afterwards.
// single-thread: the metad loop.
#pragma once

#include <map>
#include <vector>

#include "metad/sessions/session_fencing.h"

namespace lumeofs::metad {

class LoanRecalls {
public:
    LoanRecalls(Clients& clients, SessionFencing& fencing) : clients_(clients), fencing_(fencing) {}

    // Calls `then` when the account has no loans.
    void recall(InodeId account, Task then);
    // Removes from a batch the requests for accounts outside the export, and for recalled ones.
    void restrict(SessionId session, wire::BatchT* batch) const;

private:
    struct Recall {
        std::map<SessionId, Nanos> sent_at;
        std::vector<Task> waiting;
        Nanos began = 0;
        Nanos paused_until = 0;

        bool is_over(Nanos now) const { return waiting.empty() && now >= paused_until; }
    };

    void poll(InodeId account);
    bool must_forfeit(const LiveSession* borrower, const Recall& recall) const;
    bool may_borrow(const wire::ExportT& exported, InodeId account) const;

    Clients& clients_;
    LeaderCore& leader_ = clients_.leader;
    SessionFencing& fencing_;
    std::map<InodeId, Recall> recalls_;
};

}  // namespace lumeofs::metad
