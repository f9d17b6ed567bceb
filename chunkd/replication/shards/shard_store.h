// SPDX-License-Identifier: Apache-2.0
// ShardStore: the shards on this node's disks. Each is an object of the store, by its stripe's id.
//
// Format: the blocks of the shard, holes as holes; behind them the TABLE, the same in all shards
// of the stripe. It has a little-endian u64 for each block of shard 0, then of shard 1, and so on:
// 1 for a hole, else the block's checksum, but 2 at least. Bytes that were made of other shards are
// compared with it before anybody gets them: the code itself finds no damage [87].
// The object's blob: u8 0x81, u8 shard, u8 K, u8 M, u32 blocks, u64 id, u64 sealed epoch of the
// chunk. Its own epoch is 1 while it is written, and 2 when it is whole. That record comes last, so
// a crash leaves no half shard that is served. single-thread: the chunkd loop.
#pragma once

#include <optional>
#include <vector>

#include "chunkd/replication/base/context.h"
#include "common/wire/stripe.h"

namespace lumeofs::replication {

// Blocks [first, first + count) of one shard: of its bytes, or of its table.
struct ShardRange {
    uint32_t shard = 0;
    uint32_t first = 0;
    uint32_t count = 0;

    uint32_t end() const { return first + count; }
};

using ShardSums = std::vector<uint64_t>;  // entries of a table
inline constexpr uint64_t kHoleSum = 1;
inline constexpr uint32_t kSumsPerBlock = kBlockSize / sizeof(uint64_t);

ShardSums sums_of(const store::BlockData& blocks);
// With their checksums, and without holes.
store::BlockData blocks_of(Buffer bytes, uint32_t first);
// With holes behind them, up to `count` blocks.
store::BlockData filled_up(store::BlockData blocks, uint32_t count);
ShardRange table_of(const Stripe& stripe, uint32_t shard);
// The blocks of the table that have the sums of `range`; and these sums, taken out of them.
ShardRange table_for(const Stripe& stripe, const ShardRange& range);
ShardSums sums_in(const store::BlockData& table, const Stripe& stripe, const ShardRange& range);

std::optional<uint32_t> shard_in(const store::ChunkMeta& meta);  // nothing for a chunk's copy
void describe_shard(const store::ChunkMeta& meta, wire::HeldChunkT* held);  // if it is one

class ShardStore {
public:
    explicit ShardStore(store::ChunkStore& store) : store_(store) {}

    // Which shard of its stripe the object is; nothing if there is none, or it is a chunk's copy.
    std::optional<uint32_t> shard(ChunkId id);
    void describe(wire::HeldChunkT* held);  // if it is a shard
    bool is_whole(const Stripe& stripe, uint32_t shard);
    // not_found: it is not here, or not whole. unavailable: the same, but a disk is missing.
    // corrupt: a block does not verify.
    Result<store::BlockData> read(const Stripe& stripe, const ShardRange& range);

    // exist: there is an object of that id.
    Status begin(const Stripe& stripe,
                 uint32_t shard,
                 const store::Lineage& lineage,
                 StorageClass wanted);
    // It was begun, and the last blocks that were written end there.
    bool ends_at(const Stripe& stripe, uint32_t shard, uint32_t block);
    // `done` when durable; at once with an error.
    void write(ChunkId id, const store::BlockData& blocks, const StatusDone& done);
    void finish(ChunkId id, const StatusDone& done);

private:
    store::ChunkStore& store_;
};

}  // namespace lumeofs::replication
