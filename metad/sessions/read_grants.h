// SPDX-License-Identifier: Apache-2.0
// ReadGrants: decides which parts of a reply its session may cache, and grants their read leases.
// It also removes attributes that another session may be changing.
// single-thread: the metad loop.
#pragma once

#include "metad/sessions/directory_leases.h"
#include "metad/sessions/state/clients.h"

namespace lumeofs::metad {

class ReadGrants {
public:
    ReadGrants(Clients& clients, DirectoryLeases& directories)
        : clients_(clients), directories_(directories) {}

    void keep_answer(const wire::QueryT& query, wire::MetaReplyT* reply);
    // `directories` cover the answer (common/wire/permission_lease.h).
    void keep_view_answer(const wire::QueryT& query,
                          const std::vector<InodeId>& directories,
                          wire::MetaReplyT* reply);
    // For an inode that the session's own mutation has changed.
    void keep_changed(LiveSession& session, const wire::AttrT& attr, wire::MetaReplyT* reply);

private:
    void keep(LiveSession& session, InodeId ino, uint32_t mode, wire::MetaReplyT* reply);
    bool keep_uncovered(LiveSession& session, InodeId ino, uint32_t mode, wire::MetaReplyT* reply);
    void answer_listing(LiveSession& session, const wire::ReadDirT& op, wire::MetaReplyT* reply);

    Clients& clients_;
    LeaderCore& leader_ = clients_.leader;
    DirectoryLeases& directories_;
};

}  // namespace lumeofs::metad
