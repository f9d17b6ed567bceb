// SPDX-License-Identifier: Apache-2.0
// What the replication room needs from its surroundings, and what a chunk's state machine needs
// from the driver that owns it. Interfaces only, so that tests can stand in for both.
// single-thread: the chunkd loop.
#pragma once

#include <functional>
#include <memory>
#include <utility>
#include <vector>

#include "chunkd/replication/base/configuration.h"
#include "chunkd/store/chunk_store.h"
#include "common/base/ids.h"
#include "common/base/lifetime.h"
#include "common/env/loop.h"
#include "common/rpc/peer.h"
#include "common/wire/messages.h"
#include "common/wire/method.h"

namespace lumeofs::replication {

// The rest of the program: the node lease, the links to other chunkds, metad.
class Outside {
public:
    virtual ~Outside() = default;
    // The node lease holds by our own clock: we may serve (I10).
    virtual bool lease_valid() const = 0;
    // `done` exactly once, never from inside; Errc::disconnected while there is no link to the
    // node.
    virtual void call_node(
        NodeId node, Method method, Bytes body, Buffer payload, Nanos timeout, RpcDone done) = 0;
    virtual bool push_node(NodeId node, Method method, Bytes body) = 0;
    virtual bool node_up(NodeId node) const = 0;
    // No link for so long, or it is known to be stopped.
    virtual bool node_away(NodeId node, Nanos patience) const = 0;
    // An administrator has removed it from the cluster.
    virtual bool node_removed(NodeId node) const = 0;
    // Asks the metad leader; finds it, and repeats, within `timeout`.
    virtual void call_metad(wire::NodeOpUnion op,
                            Nanos timeout,
                            std::function<void(Result<wire::ConfigReplyT>)> done) = 0;
};

struct ReplicationStats {
    uint64_t reads = 0;
    uint64_t redirects = 0;
    uint64_t reports = 0;
    uint64_t filled_blocks = 0;
    uint64_t repaired_blocks = 0;
};

using Use = store::Access::Use;

// Of repair, moves and erasure coding, in blocks.
inline store::Access in_background(ChunkId chunk, uint32_t first, uint64_t count, Use use) {
    return {chunk, first * kBlockSize, count * kBlockSize, use, IoPriority::background};
}

using GatherDone = std::function<void(Result<wire::GatheredChunkT>)>;
using ChunkAnswer = std::function<void(wire::ChunkReplyT, Buffer)>;
using StatusDone = std::function<void(const Status&)>;

// Why no member has a complete replica of a chunk.
enum class Lack : uint8_t { none, suspected, disk_missing, lost };

class ChunkReplica;
class Outbox;
class Relay;

// The driver, as a chunk's state machine sees it.
class ReplicaHost {
public:
    virtual ~ReplicaHost() = default;
    virtual Loop& loop() = 0;
    virtual store::ChunkStore& store() = 0;
    virtual Outside& outside() = 0;
    virtual NodeId self() const = 0;
    // Lease, fences and incarnation are this group's, and count for no chunk of another one.
    virtual uint32_t group() const = 0;
    virtual Incarnation incarnation() const = 0;
    // Of the cluster: writes wait while the configuration has fewer members.
    virtual uint32_t min_write_replicas() const = 0;
    //   I29  With keys a chunkd takes epochs and members from metad alone. Another chunkd's word
    //        only makes it ask.
    virtual bool believes_peers() const = 0;
    virtual bool session_fenced(SessionId session) const = 0;
    virtual size_t fence_count() const = 0;  // never falls
    // The chunk was removed here by an order of this epoch or a later one: a late message of a
    // primary must not make it again.
    virtual bool was_removed(ChunkId chunk, Epoch epoch) const = 0;
    uint64_t free_bytes() { return store().space().free_bytes; }
    virtual ReplicationStats& stats() = 0;
    // A number never given before in this incarnation.
    virtual uint64_t next_number() = 0;
    // Calls tick() of this chunk from now on, until it says that it is idle.
    virtual void wake(ChunkId chunk) = 0;
    // A place among the writes that wait until their chunk is served; while it is held the write
    // takes none of those under way. Null: there is none.
    virtual std::shared_ptr<void> waiting_place() = 0;
    // A pending write of a fenced session was decided: an acknowledgement may wait for it.
    virtual void write_decided() = 0;
    // To other nodes and to metad, put together with what other chunks say.
    virtual Outbox& outbox() = 0;
    virtual void hand_over(const wire::ChunkGrantT& grant) = 0;  // our disk hangs
    virtual Relay& relay() = 0;
    // A configuration from metad waits for the disk. It may remove us, so nothing is served (I10).
    virtual bool is_adopting(ChunkId chunk) const = 0;
    // There is a link to the node, or was lately: it can be asked, or will be.
    virtual bool in_reach(NodeId node) const = 0;
    // Newer than this start of ours, and we have lost no disk since: nobody can have lost a copy
    // here.
    virtual bool is_new(ChunkId chunk) const = 0;
    // Metad has had this start's report of the chunk, and has said so if we are out of it.
    virtual bool is_reported(ChunkId chunk) const = 0;
    virtual void note_lack(ChunkId chunk, Lack lack) = 0;  // for the heartbeat
    // As a client asks.
    virtual void read(const wire::ReadChunkT& request, Nanos deadline, ChunkAnswer answer) = 0;
    virtual void extents(const wire::ChunkExtentsT& request,
                         Nanos deadline,
                         ChunkAnswer answer) = 0;
    // Fetches these blocks from other members and writes them back; `done` when
    // nothing more is tried.
    virtual void repair(ChunkId chunk, const std::vector<uint32_t>& blocks, StatusDone done) = 0;

    // For callbacks of the store, which outlives the driver of a volume.
    const Lifetime& lifetime() const { return lifetime_; }
    // See ChunkStore::prepare().
    template <typename F>
    bool prepare(const store::Access& access, F retry) {
        return store().prepare(access, lifetime_.guard(std::move(retry)));
    }

private:
    Lifetime lifetime_;
};

}  // namespace lumeofs::replication
