// SPDX-License-Identifier: Apache-2.0
// Writer: write, fsync, close. A write is taken into memory under the write lease
// and answered; without a lasting lease (others have the file open) it is written through and
// committed before it is answered.
// single-thread: the loop.
#pragma once

#include "client/coherence/flusher.h"
#include "client/coherence/leases.h"
#include "client/coherence/lost_locks.h"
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
    bool quota_asked = false;
};

class Writer {
public:
    Writer(MetaClient& meta,
           Leases& leases,
           Flusher& flusher,
           Pages& pages,
           Quotas& quotas,
           const LostLocks& lost_locks)
        : meta_(meta),
          leases_(leases),
          flusher_(flusher),
          pages_(pages),
          quotas_(quotas),
          lost_locks_(lost_locks) {}

    void write(const Caller& caller,
               const HandlePtr& file,
               const WriteJob& job,
               Done<uint64_t> done);
    // close(2). The last handle's commit gives the lease back, so that the next open elsewhere need
    // not recall it. `may_defer`: the file is written back after the answer.
    void close(const HandlePtr& file, bool may_defer, StatusDone done);
    void fsync(const Caller& caller, const HandlePtr& file, bool datasync, StatusDone done);

private:
    void admit(const Caller& caller,
               const HandlePtr& file,
               const WriteJob& job,
               Done<uint64_t> done);
    void apply(Inode& inode, uint64_t offset, const Buffer& data);

    MetaClient& meta_;
    Leases& leases_;
    Flusher& flusher_;
    Pages& pages_;
    Quotas& quotas_;
    const LostLocks& lost_locks_;
};

}  // namespace lumeofs::client
