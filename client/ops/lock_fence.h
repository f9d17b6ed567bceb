// SPDX-License-Identifier: Apache-2.0
// LockFence: keeps changes out of the cluster if a lock that guarded them has passed to another
// client during an outage (I12). They go to the recovery directory, and the session continues.
//
// Programs do not say what a lock guards. A change therefore counts as guarded unless its process
// is still running and is unrelated to the holders (lost_locks.h). The name log is kept or dropped
// as a whole, because its entries depend on each other. single-thread: the loop.
#pragma once

#include <set>
#include <vector>

#include "client/coherence/leases.h"
#include "client/coherence/locks.h"
#include "client/coherence/pages.h"

namespace lumeofs::client {

class LockFence {
public:
    LockFence(const ClientOptions& options,
              MetaClient& meta,
              Inodes& inodes,
              NameLog& log,
              Leases& leases,
              Pages& pages,
              Locks& locks)
        : options_(options),
          meta_(meta),
          inodes_(inodes),
          log_(log),
          leases_(leases),
          pages_(pages),
          locks_(locks) {}

    void declare(std::vector<wire::OpenRecordT>& opens) const;
    void on_locks_lost(const std::vector<uint64_t>& inodes);
    void on_attached() { abandoned_.clear(); }
    uint64_t losses() const { return losses_; }

private:
    bool is_guarded(int32_t pid) const;
    bool has_guarded_changes(const Inode& inode) const;
    void withdraw(const std::set<InodeId>& files, bool drops_log);

    const ClientOptions& options_;
    MetaClient& meta_;
    Inodes& inodes_;
    NameLog& log_;
    Leases& leases_;
    Pages& pages_;
    Locks& locks_;
    bool holders_known_ = true;    // of the last loss
    std::set<InodeId> abandoned_;  // the leader must discard their uncommitted growth [7]
    uint64_t losses_ = 0;
};

}  // namespace lumeofs::client
