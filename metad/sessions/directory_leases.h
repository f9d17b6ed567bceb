// SPDX-License-Identifier: Apache-2.0
// DirectoryLeases: the rules for write leases of directories, which stand in the LeaseTable.
//
// The holder of one changes names there from memory, and sends them later, in batches. The lease
// also *covers* the files that are charged to it. Of those he may change the ones that he
// has made, or of which he was told that nobody else has anything of them: that are his *alone*.
//
//   N1  While a session has the lease, no other one has a read lease of the directory, nor anything
//       of a file that is the holder's alone.
//   N5  A batch touches only what its session has leased, and so it waits for no recall.
//   N11 Another session's query is answered after the holder has committed all that it had logged
//       when the query arrived. The answer grants no read lease on anything covered.
//   N13 A private lease begins only for the session that made the directory, and only before
//       another session has asked about the directory or one of its entries.
//
// A flush ends a private lease; a `sole_writer` mount keeps its lease. Changes, opens and too
// frequent queries revoke it. Then it is not given for a while, and for longer each time that this
// recurs [39].
// single-thread: the metad loop.
#pragma once

#include <map>
#include <set>
#include <vector>

#include "metad/sessions/gates.h"

namespace lumeofs::metad {

class DirectoryLeases {
public:
    DirectoryLeases(Clients& clients, const Gates& gates) : clients_(clients), gates_(gates) {}

    // Another session may have changes of the inode that it has not sent.
    bool is_covered(SessionId session, InodeId ino) const { return bool(cover(session, ino)); }
    // Another session has created the directory, and can still make it private.
    bool is_reserved(SessionId session, InodeId directory) const {
        const auto created = creators_.find(directory);
        return created != creators_.end() && created->second != session;
    }
    // False: none of these is covered. True: a lease is being revoked, and `again` is called after
    // that; there may be another one by then.
    bool revoke_covers(SessionId session, const std::vector<InodeId>& inodes, Task again);
    // The same for a query, which needs only a flush. `flushed` collects the directories that it
    // has waited for; they are skipped when it calls again.
    bool flush_covers(SessionId session,
                      const std::vector<InodeId>& inodes,
                      std::set<InodeId>* flushed,
                      Task again);

    // A mkdir outside a batch has been applied, or has found the name taken.
    void on_mkdir(SessionId session, const wire::MetaReplyT& reply);
    // For a page of a listing, before read leases are given with it. True: he has the lease.
    bool grant(SessionId session, const wire::AttrT& directory, const wire::ReadDirT& op);
    // Tells the holder which quotas apply. A gate ends the lease before any further one does.
    void add_quotas(InodeId directory, wire::MetaReplyT* page) const;
    // After the read leases: adds `alone`.
    void find_alone(const LiveSession& session, wire::MetaReplyT* page) const;

    // For an Attach: the session keeps only the read leases of inodes that its kernel caches.
    // Removes their records from `session.declared`.
    void declare_cached(LiveSession& session);

    // Marks the operations that lack a lease.
    void check(SessionId session, wire::BatchT* batch) const;
    // The leases of what it has made begin, and those of what it has removed end.
    void applied(LiveSession& session, const wire::BatchT& batch, const wire::MetaReplyT& reply);

private:
    struct Pause {
        Nanos until = 0;
        Nanos length = 0;
    };

    InodeId cover(SessionId session, InodeId ino) const;  // the directory; 0: none
    void note_request(SessionId session, InodeId ino);
    bool is_in_scope(SessionId session, InodeId directory, wire::LeaseScope scope);
    void pause(InodeId directory);
    void expire_flush_waits();
    void count_flush(InodeId directory, Nanos began);
    bool is_leased(SessionId session,
                   const wire::LoggedOpT& op,
                   const std::set<InodeId>& made) const;
    void made(LiveSession& session, InodeId ino, const wire::MakeT& op);

    Clients& clients_;
    LeaderCore& leader_ = clients_.leader;
    const Gates& gates_;
    std::map<InodeId, SessionId> creators_;  // of directories that can still become private
    std::map<InodeId, Pause> pauses_;
    std::map<InodeId, Nanos> flush_waits_;  // of queries, in the current second
    Nanos flush_waits_since_ = 0;
};

}  // namespace lumeofs::metad
