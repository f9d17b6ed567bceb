// SPDX-License-Identifier: Apache-2.0
// ExportGuard: holds each request of a session to its export.
//
//   I27  A session reads and changes only inodes with a name below its export's root, as the ids
//        that it may take could, and changes nothing if the export is read-only. This is checked
//        when the request is answered or proposed, whatever the client has checked or been told.
//
// An inode outside is Errc::stale, as if it had never been there. Operations check their own
// permissions when they are applied (metad/namespace/files/permission.h); those of data are checked
// here, since leases and capabilities belong to sessions, not to callers.
// The write fence makes every session read-only (M0). Without both everything passes at no cost.
// For one task; single-thread: the metad loop.
#pragma once

#include <set>

#include "metad/sessions/state/clients.h"

namespace lumeofs::metad {

class ExportGuard {
public:
    ExportGuard(Clients& clients, SessionId session);

    Status check(const wire::QueryT& query);
    Status check(const wire::MutationOpUnion& op);
    void check(wire::BatchT* batch);  // marks what is refused
    Status check_inside(InodeId ino, uint64_t view = 0);
    // For an open, a lease, or a layout. Of a directory: for its names.
    Status check_data(InodeId ino, bool writes, uint64_t view = 0);
    // An attach says that it has this open, or leased.
    bool may_declare(InodeId ino, bool writes);
    // The session gets this answer: the write fence counts its refusals.
    void count(Errc answer) const;

    // --- ids, from those of the client to those of the cluster, and back
    void take_in(wire::MutationT* mutation) const;
    void take_in(wire::QueryT* query) const;
    // Other kernels believe it: it may show no owner and no mode that it could not commit.
    void take_in_shown(wire::AttrT* shown) const;
    void give_out(wire::MetaReplyT* reply) const;
    // Fills Attr.xattrs. Requires: the reply's attributes were read in this task.
    void add_xattrs(wire::MetaReplyT* reply) const;
    // An access ACL also gets `mode`, which the file's writer may have shown and not committed.
    void give_out_xattr(std::string_view name, uint32_t mode, Bytes* value) const;
    bool hides_ids() const { return ids_ && ids_->hides(); }

private:
    bool is_fenced() const;
    std::unique_ptr<wire::JobClientT> job_client() const;
    void take_in(std::unique_ptr<wire::CallerT>& caller) const;
    void take_in(wire::MutationOpUnion& op) const;
    bool may(InodeId ino, uint64_t view, uint32_t wanted) const;

    Clients& clients_;
    LeaderCore& leader_ = clients_.leader;
    const SessionId session_;
    const wire::ExportT* export_ = nullptr;
    const wire::IdMap* ids_ = nullptr;
    std::map<InodeId, bool> inside_;  // directories
    std::set<InodeId> made_;          // by the batch
};

// The last step of each reply with attributes or grants: extended attributes, the session's ids,
// and its capabilities.
void dress(Clients& clients, SessionId session, wire::MetaReplyT* reply);

}  // namespace lumeofs::metad
