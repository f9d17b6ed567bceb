// SPDX-License-Identifier: Apache-2.0
// All that the two halves of a leader may ask of each other: metad/sessions deals with clients, and
// metad/chunks with chunkds. Neither includes the other.
// single-thread: the metad loop.
#pragma once

#include "common/base/ids.h"
#include "common/wire/messages.h"

namespace lumeofs::metad {

class ClientView {
public:
    virtual ~ClientView() = default;

    virtual bool has_write_lease(SessionId session, InodeId ino) const = 0;
    virtual bool is_written(InodeId ino) const = 0;  // some session has its write lease
    // Deleted files are about to be closed, which will free their chunks.
    virtual bool has_closing_orphans() const = 0;
};

class ChunkdView {
public:
    virtual ~ChunkdView() = default;

    virtual wire::NodeState state_of(NodeId id) const = 0;
    // There is room for all that clients answer from memory.
    virtual bool is_roomy() const = 0;
    // Buffered writes may not fit any more.
    virtual bool is_nearly_full() const = 0;
    // Every chunkd that may still serve refuses what was fenced up to this number.
    virtual bool fence_in_force(uint64_t number) const = 0;
    // Asks each chunkd for a heartbeat now, whose reply brings it the newest fences.
    virtual void call_all() = 0;
};

}  // namespace lumeofs::metad
