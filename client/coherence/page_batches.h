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

#include <functional>

#include "client/inode/inode.h"
#include "client/rpc/chunk_client.h"
#include "common/env/own_loop.h"

namespace lumeofs::client {

class PageBatches {
public:
    using Event = std::function<void(const InodePtr&)>;
    struct Events {
        Event sweep;
        Event abandon;
        Event allocate;  // the first chunk
        Event resume;    // call advance() again
        std::function<void(const InodePtr&, const WriteBuffer::Piece&)> send;
    };

    PageBatches(OwnLoop& loop, ChunkClient& chunks, Events events)
        : loop_(loop), chunks_(chunks), events_(std::move(events)) {}

    // Requires: the write lease. False: there is no batch, so pieces may be sent separately.
    bool advance(const InodePtr& inode, bool is_due);
    void on_write_failed(const InodePtr& inode);  // of any data of the file
    void fail(const InodePtr& inode);

    // The buffer's share of the write-back limit. A sweep must not wait for its own pages.
    static uint64_t charged_memory(const Inode& inode);

private:
    void read_base(const InodePtr& inode, DataRange span);

    OwnLoop& loop_;
    ChunkClient& chunks_;
    const Events events_;
};

}  // namespace lumeofs::client
