// SPDX-License-Identifier: Apache-2.0
// Writer: write, fsync, close, copy_file_range. A write is taken into memory under the write lease
// and answered; without a lasting lease (others have the file open) it is written through and
// committed before it is answered.
// single-thread: the loop.
#pragma once

#include "client/flusher.h"
#include "client/inode.h"
#include "client/leases.h"
#include "client/lost_locks.h"
#include "client/meta_client.h"
#include "client/ops/reader.h"
#include "client/pages.h"

namespace lumeofs::client {

struct WriteJob {
    uint64_t offset = 0;
    Buffer data;
    Way way = Way::past_pages;
    // The end of the file is chosen once, when the write is taken in, under the lease [30 append at
    // an old end]. `offset` is then where the kernel has it.
    bool at_end = false;
};

struct CopyJob {
    HandlePtr from;
    uint64_t from_offset = 0;
    HandlePtr to;
    uint64_t to_offset = 0;
    uint64_t length = 0;  // still to be copied
    uint64_t copied = 0;
};

class Writer {
public:
    Writer(MetaClient& meta,
           Leases& leases,
           Flusher& flusher,
           Reader& reader,
           Pages& pages,
           const LostLocks& lost_locks)
        : meta_(meta),
          leases_(leases),
          flusher_(flusher),
          reader_(reader),
          pages_(pages),
          lost_locks_(lost_locks) {}

    void write(const Caller& caller,
               const HandlePtr& file,
               const WriteJob& job,
               Done<uint64_t> done);
    // close(2). The last handle's commit gives the lease back, so that the next open elsewhere need
    // not recall it. `may_defer`: the file is written back after the answer.
    void close(const HandlePtr& file, bool may_defer, StatusDone done);
    void fsync(const Caller& caller, const HandlePtr& file, bool datasync, StatusDone done);
    // The bytes pass through this client. Answers their number; an error only if there are none.
    void copy(const Caller& caller, const CopyJob& job, Done<uint64_t> done);

private:
    void admit(const Caller& caller,
               const HandlePtr& file,
               const WriteJob& job,
               Done<uint64_t> done);
    void apply(Inode& inode, uint64_t offset, const Buffer& data);

    MetaClient& meta_;
    Leases& leases_;
    Flusher& flusher_;
    Reader& reader_;
    Pages& pages_;
    const LostLocks& lost_locks_;
};

}  // namespace lumeofs::client
