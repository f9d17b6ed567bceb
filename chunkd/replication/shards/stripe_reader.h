// SPDX-License-Identifier: Apache-2.0
// StripeReader: the bytes of a coded chunk, wherever its shards are.
//
// Blocks come from the node of their shard, or are made of the same blocks of K other shards and
// compared with the table (shard_store.h). A range in which several shards have bad blocks is
// halved until K are good in each half. So a block is lost only if more than M shards lack this
// very block: that is Errc::nodata if K shards are otherwise present, else Errc::corrupt.
// While nodes that are away may have it: Errc::unavailable.
// Callbacks may run inside the call. single-thread: the chunkd loop.
#pragma once

#include <map>

#include "chunkd/replication/shards/shard_store.h"
#include "common/base/lifetime.h"

namespace lumeofs::replication {

using BlocksDone = std::function<void(Result<store::BlockData>)>;

wire::ShardBlocksT shard_message(const Stripe& stripe, const ShardRange& range);

class StripeReader {
public:
    enum class Way : uint8_t {
        holder_first,
        holder_last,  // unless it is this node: the asker has tried it
    };

    StripeReader(ReplicaHost& host, ShardStore& own) : host_(host), own_(own) {}

    // The whole blocks that cover this range of the chunk; holes behind its end.
    void read(const Stripe& stripe,
              uint64_t offset,
              uint64_t length,
              Way way,
              BlocksDone done,
              uint64_t key = 0);
    // Holders in `offline` are not waited for, like those that were removed from the cluster.
    void fetch(const Stripe& stripe,
               const ShardRange& range,
               Way way,
               BlocksDone done,
               const std::vector<uint64_t>& offline = {},
               uint64_t key = 0);
    void sums(const Stripe& stripe,
              const ShardRange& range,
              std::function<void(Result<ShardSums>)> done);

private:
    struct Search;
    using SearchPtr = std::shared_ptr<Search>;

    void ask_more(const SearchPtr& search);
    void ask(const SearchPtr& search, uint32_t shard);
    void read_own(const SearchPtr& search, const ShardRange& range);
    void answered(const SearchPtr& search, uint32_t shard, Result<store::BlockData> blocks);
    void rebuild(Search& search);
    void give_up(Search& search);

    ReplicaHost& host_;
    ShardStore& own_;
    std::map<NodeId, Nanos> avoid_until_;
    Lifetime lifetime_;
};

}  // namespace lumeofs::replication
