// SPDX-License-Identifier: Apache-2.0
// Driver: the chunk copies of one volume on a chunkd, as the rest of the program sees them. Each
// request, message and order goes to the state machine of its chunk (replica_table.h); what those
// have to say goes out by the Outbox.
//
// Every start() is a new incarnation: whatever was known in memory is forgotten, and each chunk
// whose primary we are is settled with its members before it is served [5 whose bytes win]: at once
// for those in anybody's in-doubt list, at first use for the rest. Fences: a session's number in
// the set refuses it from now on [9 packets outlive a session]; pending_fenced() says whether a
// write of such a session is still undecided here, which holds the acknowledgement up for a moment.
// Driver is large on purpose: it is the one way into this room, and the host of all its parts.
// single-thread: the chunkd loop.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "chunkd/replication/copies/outbox.h"
#include "chunkd/replication/copies/relay.h"
#include "chunkd/replication/inbox.h"
#include "chunkd/replication/replica_table.h"
#include "chunkd/replication/roles/block_repair.h"
#include "chunkd/replication/shards/shards.h"
#include "common/env/fair_queue.h"

namespace lumeofs::replication {

struct DriverOptions {
    NodeId self;
    uint32_t max_concurrent_writes =
        100;                          // more wait in the inbox; as many again may wait for service
    bool believes_peers = true;       // else it learns epochs from metad alone (I29)
    size_t replicas_max = 64 * 1024;  // idle state machines beyond this are forgotten
    uint32_t group = 0;               // it knows no chunk of another one
    std::shared_ptr<ReplicationStats> stats =
        std::make_shared<ReplicationStats>();  // of all groups
};

class Driver final : public ReplicaHost {
public:
    Driver(Loop& loop, store::ChunkStore& store, Outside& outside, DriverOptions options);
    ~Driver() override;

    // Serves from now on under this incarnation. Again: as if the program had restarted.
    // Chunks up to `last_chunk` were there before.
    void start(Incarnation incarnation, uint32_t min_write_replicas, ChunkId last_chunk);
    // Answers everything that waits with shutting_down; nothing is served any more.
    void stop();
    bool started() const { return started_; }
    void set_min_write_replicas(uint32_t least);
    const std::set<ChunkId>& lost_chunks() const { return lost_; }
    size_t suspected_chunks() const { return suspected_.size(); }
    const std::set<ChunkId>& chunks_awaiting_disk() const { return awaiting_disk_; }

    // --- clients (ChunkReply); `forwarded`: it came through another chunkd
    void write(wire::WriteChunkT request,
               Buffer payload,
               bool forwarded,
               Nanos deadline,
               ChunkAnswer answer);
    void read(const wire::ReadChunkT& request, Nanos deadline, ChunkAnswer answer) override;
    void extents(const wire::ChunkExtentsT& request, Nanos deadline, ChunkAnswer answer) override;

    // Keeps the sender of a request from timing out while it only waits for busy disks and links.
    void report_progress(ChunkId chunk, const Responder& to);
    // Some that were recently written on a slow disk.
    std::vector<uint64_t> slow_chunks();

    // --- other chunkds
    void on_peer_request(NodeId sender, RpcRequest request);
    void on_peer_push(NodeId sender, const RpcPush& push);
    void peer_up(NodeId node);
    void peer_down(NodeId node);

    // --- metad
    void fence(const std::vector<uint64_t>& sessions);
    bool pending_fenced() const;
    void on_write_decided(std::function<void()> hook) { write_decided_ = std::move(hook); }
    // A configuration from metad, authoritative also about the joiner. `done` when durable.
    void adopt(const wire::ChunkGrantT& grant, StatusDone done);
    // It has answered the report of what we hold, up to this chunk.
    void reported_to(ChunkId end) { reported_to_ = std::max(reported_to_, end); }
    void fill_joiner(const wire::ChunkGrantT& grant, NodeId joiner, StatusDone done);
    // We are the primary: ask the members whether they have their copies. `done` when that is
    // known.
    void check_copies(const wire::ChunkGrantT& grant, StatusDone done);
    // To the store's trash, if our copy is not newer than `epoch` (conflict if it is).
    void remove_chunk(ChunkId chunk, Epoch epoch, StatusDone done);
    void mend_shard(const ShardOrder& order, CountDone done);    // see Shards::mend
    void measure_sharing(ChunkId chunk, const CountDone& done);  // Sharing::share(), in millionths

    // A disk was taken out: what it held is not held any more.
    void disk_failed();
    // The chunk was taken out of the trash: its state is read again at its next use.
    void reload(ChunkId chunk) { table_.forget(chunk, Errc::unavailable); }

    ChunkReplica* find(ChunkId chunk) { return table_.find(chunk).get(); }  // null if not loaded
    const ReplicationStats& statistics() const { return stats_; }
    Shards& shards() { return shards_; }

    // --- ReplicaHost
    Loop& loop() override { return loop_; }
    store::ChunkStore& store() override { return store_; }
    Outside& outside() override { return outside_; }
    NodeId self() const override { return options_.self; }
    uint32_t group() const override { return options_.group; }
    Incarnation incarnation() const override { return incarnation_; }
    uint32_t min_write_replicas() const override { return min_write_replicas_; }
    bool believes_peers() const override { return options_.believes_peers; }
    bool session_fenced(SessionId session) const override { return fenced_.contains(session); }
    size_t fence_count() const override { return fenced_.size(); }
    bool was_removed(ChunkId chunk, Epoch epoch) const override {
        return table_.was_removed(chunk, epoch);
    }
    ReplicationStats& stats() override { return stats_; }
    uint64_t next_number() override { return ++last_number_; }
    void wake(ChunkId chunk) override { table_.wake(chunk); }
    std::shared_ptr<void> waiting_place() override;
    void write_decided() override;
    void note_lack(ChunkId chunk, Lack lack) override;
    bool in_reach(NodeId node) const override;
    bool is_new(ChunkId chunk) const override { return !disk_lost_ && chunk > last_chunk_; }
    bool is_reported(ChunkId chunk) const override {
        return chunk <= reported_to_ && !behind_.contains(chunk);
    }
    Outbox& outbox() override { return *outbox_; }
    void hand_over(const wire::ChunkGrantT& grant) override;
    Relay& relay() override { return relay_; }
    bool is_adopting(ChunkId chunk) const override { return adopting_.contains(chunk); }
    void repair(ChunkId chunk, const std::vector<uint32_t>& blocks, StatusDone done) override;

private:
    using Replica = ReplicaTable::Replica;

    template <typename Request>
    void read_as(const Request& request, Nanos deadline, ChunkAnswer answer);
    void adopt(const wire::ChunkGrantT& grant, bool from_metad, StatusDone done, Task then = {});
    bool prepare_cut(ChunkId chunk, const Configuration& config, const Task& retry);
    bool try_write(const std::shared_ptr<ClientWrite>& write, Nanos since, const Task& retry);
    void after_earlier_orders(ChunkId chunk, Task order);
    void remove_now(ChunkId chunk, Epoch epoch, const StatusDone& done);
    void slot_freed();
    void note_write(ChunkId chunk, const store::DiskLoad& load);
    // driver_peers.cc
    template <typename Table, typename Act>
    void with_chunk(NodeId sender, RpcRequest request, Act act);
    void gather_one(NodeId sender,
                    Incarnation start,
                    const wire::ChunkGrantT* grant,
                    const std::function<void(wire::GatheredChunkT)>& answer);
    void open_outbox();
    void link_failed(NodeId node);
    void answer_gather(NodeId sender, const wire::GatherT& message, Responder to);
    std::vector<ChunkId> chunks_in_doubt() const;
    std::vector<uint64_t> in_doubt_of(NodeId primary);
    bool sender_is_current(NodeId sender, uint64_t incarnation);
    void adopt_all(const wire::ConfigReplyT& reply);

    Loop& loop_;
    store::ChunkStore& store_;
    Outside& outside_;
    const DriverOptions options_;
    Incarnation incarnation_;
    uint32_t min_write_replicas_ = 1;
    bool started_ = false;
    ReplicationStats& stats_ = *options_.stats;
    uint64_t last_number_ = 0;
    ChunkId last_chunk_;               // when this start was registered
    bool disk_lost_ = false;           // since then
    ChunkId reported_to_;              // by this start
    std::map<ChunkId, Epoch> behind_;  // their disk has not taken this epoch yet
    std::set<ChunkId> suspected_;      // lost, unless they are being deleted
    std::set<ChunkId> lost_;           // we are the primary, and nobody has all that was written
    std::set<ChunkId> awaiting_disk_;  // the same, but a missing disk may have it
    std::set<SessionId> fenced_;
    std::map<NodeId, Incarnation> seen_;  // newest start of other chunkds
    std::set<NodeId> linked_;             // their links are up
    std::map<NodeId, Nanos> unlinked_at_;
    Nanos started_at_ = 0;
    std::shared_ptr<Outbox> outbox_;
    ReplicaTable table_;
    std::shared_ptr<uint32_t> writes_ = std::make_shared<uint32_t>(0);  // clients' and not answered
    // Those with a waiting_place()
    std::shared_ptr<uint32_t> waiting_writes_ = std::make_shared<uint32_t>(0);
    std::function<void()> write_decided_;
    BlockRepair repair_;
    Shards shards_{*this, store_};
    Relay relay_{*this, loop_};
    Inbox inbox_;       // of clients
    Inbox peer_inbox_;  // separate: the writes of clients wait for these
    FairQueue<Task> want_slot_;
    Inbox adoptions_;
    std::multiset<ChunkId> adopting_;
    std::set<ChunkId> handed_over_;  // lately
    std::map<ChunkId, Nanos> slow_writes_;
};

}  // namespace lumeofs::replication
