// SPDX-License-Identifier: Apache-2.0
// ChunkCensus: what it means for the chunks that chunkds are away or leaving.
//
// It reads the chunks of those nodes, and the chunks with too few members: all others are whole.
// With all nodes well there is nothing to read, except that a small table is searched for chunks
// with the policy replica:1. It counts a page a task, so that the leader's other duties go on
// between. A count serves until a node goes or comes, or for some times as long as it took.
// After a second the answer is the count before, or a part of the new one.
// single-thread: the metad loop.
#pragma once

#include "metad/admin/health/facts.h"
#include "metad/chunks/repair/shard_keeper.h"
#include "metad/chunks/state/chunk_scan.h"
#include "metad/service/leader.h"

namespace lumeofs::metad {

class Planner;

class ChunkCensus {
public:
    using Counted = std::function<void(const ChunkCount&)>;

    ChunkCensus(Leader& leader, const ShardKeeper& keeper, const Planner& planner, Counted counted)
        : leader_(leader),
          keeper_(keeper),
          planner_(planner),
          counted_(std::move(counted)),
          next_(leader.loop),
          patience_(leader.loop) {}

    // `counted` is called soon, maybe from inside. Without `eager` an older count will do.
    void ask(bool eager);

private:
    using Watched = std::map<NodeId, wire::NodeState>;  // away, or online and leaving
    Watched watched_now() const;
    void begin();
    void count_page();
    uint32_t count_copies(uint32_t most);
    uint32_t count_stripes(uint32_t most);
    bool find_sole_holders();  // false: it needs another task
    void count(const ChunkRow& row);
    void count_short(const ChunkRow& row, size_t online);
    bool is_away(NodeId node) const;
    void answer();

    Leader& leader_;
    const ShardKeeper& keeper_;
    const Planner& planner_;
    const Counted counted_;
    Timer next_;
    Timer patience_;
    Watched watched_;
    std::vector<NodeId> roomy_;
    std::optional<ChunkCount> last_;  // whole, and about the same nodes
    Nanos begun_ = 0, ended_ = 0;
    // The count that runs: the chunks of each watched node, then those with 1, 2 … members,
    // then all.
    ChunkCount count_;
    NodeId node_;
    bool shards_ = false;  // of that node, after its copies
    uint32_t members_ = 0;
    std::set<NodeId> sole_holders_;
    ChunkScan scan_;
};

}  // namespace lumeofs::metad
