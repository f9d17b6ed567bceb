// SPDX-License-Identifier: Apache-2.0
// PageBatches: writes the mapped pages of a shared, locked file back as one unit, the *batch*.
//
//   A6  The cluster has the pages of such a file as they were at one moment, up to kMaxIoBytes.
//
// The kernel sends pages one by one while programs go on storing, so they are consistent only at
// the end of a sweep (pages.h). They are then sent as one chunk write, which is one log record on
// each replica. The unchanged bytes between them are read for that. If any page cannot be written,
// the file's handles fail, because later stores may depend on it. single-thread: the loop.
#pragma once

#include "client/coherence/advance.h"
#include "client/rpc/chunk_client.h"
#include "common/env/own_loop.h"

namespace lumeofs::client {

class PageBatches {
public:
    PageBatches(OwnLoop& loop, ChunkClient& chunks, const Advance& advance)
        : loop_(loop), chunks_(chunks), advance_(advance) {}

    // For PageBatch::next_step(), which Flusher carries out. Requires: the write lease.
    static BatchFacts facts_of(const Inode& inode, bool is_due);
    void read_base(const InodePtr& inode, DataRange span);
    static void on_write_failed(Inode& inode);  // of any data of the file

    // The buffer's share of the write-back limit. A sweep must not wait for its own pages.
    static uint64_t charged_memory(const Inode& inode);

private:
    OwnLoop& loop_;
    ChunkClient& chunks_;
    const Advance& advance_;
};

}  // namespace lumeofs::client
