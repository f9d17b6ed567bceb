// SPDX-License-Identifier: Apache-2.0
// The chunk servers that the current leader knows, and what their leases and heartbeats imply.
// Only enroll() adds a node. Nodes stay until the leadership ends, so references remain valid.
// single-thread: the metad loop.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "common/rpc/peer.h"
#include "metad/chunks/state/disk_logs.h"
#include "metad/namespace/tables/rows.h"

namespace lumeofs::metad {

// Evidence of several running servers with one identity (metad/service/registration.h).
struct Duplicates {
    std::map<uint64_t, Nanos> waiting_since;  // by Register.attempt
    std::weak_ptr<RpcPeer> displaced;  // the connection that the last registration superseded
    Nanos contested_until = 0;
    std::string report;  // of the last one refused
    Nanos reported_until = 0;
};

// A chunkd as the leader sees it. LiveNode is large on purpose: it is the one record of all that
// ends with the leadership, and half of it repeats the last heartbeat.
struct LiveNode {
    struct Removal {  // from a chunk's configuration
        Epoch epoch;
        Nanos until = 0;  // it may serve the older one until then, by the lease that it had
        Incarnation heard_by = {};  // this start no longer serves it, but has not stored that yet
    };
    NodeId node;
    std::shared_ptr<RpcPeer> peer;
    Incarnation incarnation;
    Nanos lease_until = 0;  // by our clock; it may serve until then at the latest
    Nanos last_beat = 0;    // 0: not heard in this term of leadership
    Nanos here_since = 0;   // its start, or when this leader heard it first
    bool goodbye = false;   // stopped cleanly: serves nothing
    bool given_up = false;  // a person does not want to wait for it: offline until it is heard
    uint64_t acked_fence = 0;
    uint32_t last_volume = 0;
    uint64_t total_bytes = 0;
    uint64_t free_bytes = 0;
    uint64_t used_bytes = 0;
    bool full = false;  // a disk of it had no room for a write, and has none for a chunk
    uint64_t chunks = 0;
    uint64_t lost_chunks = 0, suspected_chunks = 0;
    uint64_t damaged_copies = 0;
    std::vector<uint64_t> lost;  // those that it has named, ascending
    bool names_all_lost = true;  // in each heartbeat; otherwise `lost` may lag
    std::vector<wire::DiskInfoT> disks;
    std::vector<uint64_t> slow_chunks;  // recently written on a disk that keeps stalling
    bool slow = false;                  // all its disks do, or the host
    uint64_t class_layout = 0;
    Duplicates duplicates;
    DiskLogs disk_logs;
    Nanos disk_logs_saved = 0;                            // in the replicated state
    std::map<ChunkId, Removal> removals;                  // that it must acknowledge
    void note_heard(const std::vector<uint64_t>& heard);  // Heartbeat.heard_removals
    size_t unheard_removals() const;
    bool holdings_reported = false;  // to this leader, by this incarnation
    ChunkId absent_to;               // those of earlier leaders are among them, up to this chunk
    bool absent_known = false;       // that is all of them
    std::map<uint64_t, wire::OrderT> orders;
    static constexpr size_t kOrdersMax = 128;  // of a kind
    size_t orders_of(wire::OrderKind kind) const;
    std::string refused;       // why its last registration was, for people
    bool registering = false;  // a later start of it may be on its way into the state
    bool taken_out = false;    // removed, and in no configuration that has another member
    bool called = false;       // will be asked, at the end of this turn, to fetch its orders

    bool may_serve(Nanos now) const { return !goodbye && lease_until > now; }
    bool is_usable(Nanos now) const { return may_serve(now) && last_beat != 0; }
};

class NodeRegistry {
public:
    explicit NodeRegistry(Loop& loop) : loop_(loop) {}

    // Adds the node if it is new.
    LiveNode& enroll(NodeId id);

    // Null if the node is unknown.
    LiveNode* find(NodeId id);
    const LiveNode* find(NodeId id) const;
    // The node must be known.
    LiveNode& at(NodeId id) { return nodes_.at(id); }
    const LiveNode& at(NodeId id) const { return nodes_.at(id); }

    bool contains(NodeId id) const { return nodes_.contains(id); }
    size_t size() const { return nodes_.size(); }
    bool empty() const { return nodes_.empty(); }
    NodeId highest_id() const { return empty() ? NodeId{} : nodes_.rbegin()->first; }

    // Pairs of ID and node, in ascending order.
    auto begin() { return nodes_.begin(); }
    auto end() { return nodes_.end(); }
    auto begin() const { return nodes_.begin(); }
    auto end() const { return nodes_.end(); }

    // Its lease runs and it has not said goodbye: it may be given work.
    bool usable(NodeId id) const;
    // Usable, and not only by a lease that its death did not end: its last beat has come.
    bool heard(NodeId id) const;
    // It may still be serving what it was told to.
    bool may_serve(NodeId id) const;
    // It was taken out of the chunk and may serve it all the same [3].
    bool may_serve_removed(NodeId id, ChunkId chunk) const;
    // It is here and has acknowledged that it is out of the chunk.
    bool knows_removed(NodeId id, ChunkId chunk) const;
    // Its primary has found that no member has all that was written.
    bool is_lost(const ChunkRow& row) const;
    // Also if the primary may not have named it yet. Ask this before deleting a replica (I42).
    bool may_be_lost(const ChunkRow& row) const;
    // The lowest that usable primaries have named.
    std::set<ChunkId> lost_chunks(ChunkId after, size_t most) const;

private:
    Loop& loop_;
    std::map<NodeId, LiveNode> nodes_;
};

}  // namespace lumeofs::metad
