// SPDX-License-Identifier: Apache-2.0
// OpenFileRegister: the files that each session's programs have open. The lease table cannot tell
// them from cached files, which a client reopens without a request.
//
//   R5  No leader frees a file that is recorded as open, unless its session has closed it, has
//       ended or has forfeited it (orphan_keeper.h).
//
// An Attach declares the open files, and each renewal reports the changes. They are recorded once
// per beat, for all sessions together. The current leader also counts the files that were requested
// since the last two renewals or are open for writing, and records them when the session becomes
// dormant.
// single-thread: the metad loop.
#pragma once

#include <functional>
#include <map>
#include <set>

#include "metad/sessions/state/clients.h"

namespace lumeofs::metad {

class OpenFileRegister {
public:
    // `is_gone`: the session has ended, or has forfeited its files.
    OpenFileRegister(Clients& clients, std::function<bool(SessionId)> is_gone);

    void attached(SessionId id);                // after the lease table has its declaration
    void requested(SessionId id, InodeId ino);  // an open or a lock
    void renewed(const LiveSession& session, const wire::RenewT& op, wire::MetaReplyT* reply);
    // False if this opener of the lease table does not respond, and had only cached the file.
    bool may_use(SessionId id, InodeId ino) const;
    void tick();  // every beat

private:
    struct Files {
        std::set<InodeId> open;
        std::set<InodeId> recorded;
        std::set<InodeId> requested;  // since the last renewal
        std::set<InodeId> requested_before;
        uint64_t last_report = 0;
        bool reports = false;    // it has attached to this leader
        bool is_absent = false;  // `recorded` is from an earlier leader
        bool is_dormant = false;
        bool has_changed = false;  // `open` may differ from `recorded`
    };

    void reset(SessionId id, Files& files);
    void add_unreported(SessionId id, Files& files) const;
    void compare(SessionId id, Files& files, wire::ApplyFreeOrphansT* command) const;
    void record_changes();

    Clients& clients_;
    LeaderCore& leader_ = clients_.leader;
    const std::function<bool(SessionId)> is_gone_;
    std::map<SessionId, Files> sessions_;
    bool is_proposing_ = false;
};

}  // namespace lumeofs::metad
