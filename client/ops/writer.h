// SPDX-License-Identifier: Apache-2.0
// Writer: write, fsync, close. A write is taken into memory under the write lease
// and answered.
//
//   F5  While the mount holds a lock, a write to a shared file that is open for reading and writing
//       is committed before it is answered. A database on another mount relies on the order of such
//       writes across files, even if this mount crashes.
// single-thread: the loop.
#pragma once

#include "client/coherence/early_acks.h"
#include "client/coherence/leases.h"
#include "client/coherence/locks.h"
#include "client/coherence/pages.h"
#include "client/coherence/quotas.h"
#include "client/inode/inode.h"
#include "client/rpc/meta_client.h"

namespace lumeofs::client {

struct WriteJob {
    uint64_t offset = 0;
    Buffer data;
    Way way = Way::past_pages;
    // The end of the file is chosen once, when the write is taken in, under the lease [30 append at
    // an old end]. `offset` is then where the kernel has it.
    bool at_end = false;
    Quotas::Asked quota_asked = {};
    bool announced = false;      // by an empty commit (R3)
    bool awaited_close = false;  // of a file with a lost lock
};

class Writer {
public:
    Writer(MetaClient& meta,
           Leases& leases,
           Flusher& flusher,
           EarlyAcks& acks,
           Pages& pages,
           Quotas& quotas,
           const Locks& locks,
           const LostLocks& lost_locks,
           Losses& losses,
           const Advance& advance)
        : meta_(meta),
          leases_(leases),
          flusher_(flusher),
          acks_(acks),
          pages_(pages),
          quotas_(quotas),
          locks_(locks),
          lost_locks_(lost_locks),
          losses_(losses),
          advance_(advance) {}

    // As write(), for a request that may have gone through the kernel's pages.
    void submit(const Caller& caller,
                const HandlePtr& file,
                const WriteJob& job,
                Done<uint64_t> done);
    void write(const Caller& caller,
               const HandlePtr& file,
               const WriteJob& job,
               Done<uint64_t> done);
    // fallocate(2) of a new, empty file buffers zeros, which its data mostly replaces before they
    // are sent. False: nothing has happened, and the chunkds must reserve the range.
    bool reserve_in_memory(const Caller& caller,
                           const Handle& file,
                           DataRange range,
                           bool keeps_size);
    // close(2). The last handle's commit gives the lease back, so that the next open elsewhere need
    // not recall it.
    void close(const Caller& caller, const HandlePtr& file, StatusDone done);
    void fsync(const Caller& caller, const HandlePtr& file, bool datasync, StatusDone done);
    // Wraps the final answer to a write, also one that timed out (coherence/page_batches.h).
    // The stores into a page have returned long ago, so its failure is a loss.
    Done<uint64_t> track_pages(const HandlePtr& file, Way way, Done<uint64_t> done);

private:
    bool batches_pages(const Inode& inode) const;
    bool may_reserve_in_memory(const Caller& caller, const Handle& file);
    Status tell_loss(const Handle& file, Way way);
    Status failure(const Caller& caller, const Handle& file, Way way, const Status& status);
    void accept(const Caller& caller,
                const HandlePtr& file,
                const WriteJob& job,
                Done<uint64_t> done);
    void ask_quotas(const Caller& caller,
                    const HandlePtr& file,
                    const WriteJob& job,
                    DataRange range,
                    const Done<uint64_t>& done);
    void await_close(const Caller& caller,
                     const HandlePtr& file,
                     WriteJob job,
                     const Done<uint64_t>& done);
    void write_through(const Caller& caller,
                       const HandlePtr& file,
                       const WriteJob& job,
                       const Done<uint64_t>& done);
    bool writes_through(const Handle& file, const WriteJob& job) const;

    MetaClient& meta_;
    Leases& leases_;
    Flusher& flusher_;
    EarlyAcks& acks_;
    Pages& pages_;
    Quotas& quotas_;
    const Locks& locks_;
    const LostLocks& lost_locks_;
    Losses& losses_;
    const Advance& advance_;
};

}  // namespace lumeofs::client
