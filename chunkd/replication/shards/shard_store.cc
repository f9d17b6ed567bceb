// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/shards/shard_store.h"

#include <algorithm>

#include "chunkd/replication/base/restore_hints.h"
#include "chunkd/store/disk/sharing.h"
#include "common/base/checksum.h"
#include "common/wire/pieces.h"

namespace lumeofs::replication {

namespace {

constexpr uint8_t kShardRevision = 0x81;  // no record of a copy begins so
constexpr size_t kShardRecordBytes = 24;

Bytes shard_record(const Stripe& stripe, uint32_t shard) {
    Bytes blob(kShardRecordBytes);
    blob[0] = kShardRevision;
    blob[1] = uint8_t(shard);
    blob[2] = uint8_t(stripe.k);
    blob[3] = uint8_t(stripe.m());
    put_le(blob.data() + 4, stripe.blocks);
    put_le(blob.data() + 8, stripe.chunk.value);
    put_le(blob.data() + 16, stripe.sealed.value);
    return blob;
}

}  // namespace

ShardSums sums_of(const store::BlockData& blocks) {
    ShardSums sums;
    for (size_t i = 0; i < blocks.plain.size(); ++i) {
        sums.push_back(blocks.hole[i] ? kHoleSum : std::max(blocks.plain[i], kHoleSum + 1));
    }
    return sums;
}

store::BlockData blocks_of(Buffer bytes, uint32_t first) {
    store::BlockData blocks;
    blocks.first_block = first;
    blocks.plain = piece_checksums(0, bytes.view());
    blocks.hole.resize(blocks.plain.size());
    blocks.data = std::move(bytes);
    return blocks;
}

store::BlockData filled_up(store::BlockData blocks, uint32_t count) {
    if (blocks.plain.size() == count) return blocks;
    Buffer bytes = Buffer::allocate(count * kBlockSize);
    std::memset(bytes.mutable_data(), 0, bytes.size());
    std::ranges::copy(blocks.data.view(), bytes.mutable_data());
    blocks.plain.resize(count, checksum(bytes.view().last(kBlockSize)));
    blocks.hole.resize(count, true);
    blocks.data = std::move(bytes);
    return blocks;
}

ShardRange table_of(const Stripe& stripe, uint32_t shard) {
    return {shard, stripe.part(), (stripe.width() * stripe.part() - 1) / kSumsPerBlock + 1};
}

ShardRange table_for(const Stripe& stripe, const ShardRange& range) {
    const uint32_t at = range.shard * stripe.part() + range.first;
    const uint32_t first = at / kSumsPerBlock, last = (at + range.count - 1) / kSumsPerBlock;
    return {range.shard, stripe.part() + first, last - first + 1};
}

ShardSums sums_in(const store::BlockData& table, const Stripe& stripe, const ShardRange& range) {
    const size_t at = (range.shard * stripe.part() + range.first) % kSumsPerBlock;
    ShardSums sums;
    for (size_t i = at; i < at + range.count; ++i) {
        sums.push_back(get_le<uint64_t>(table.data.data() + i * sizeof(uint64_t)));
    }
    return sums;
}

std::optional<uint32_t> shard_in(const store::ChunkMeta& meta) {
    if (meta.blob.size() != kShardRecordBytes || meta.blob[0] != kShardRevision)
        return std::nullopt;
    return meta.blob[1];
}

std::optional<uint32_t> ShardStore::shard(ChunkId id) {
    const auto meta = store_.meta(id);
    return meta ? shard_in(*meta) : std::nullopt;
}

void ShardStore::describe(wire::HeldChunkT* held) {
    if (const auto meta = store_.meta(ChunkId{held->chunk})) describe_shard(*meta, held);
}

void describe_shard(const store::ChunkMeta& meta, wire::HeldChunkT* held) {
    const ChunkId id = meta.chunk;
    const std::optional<uint32_t> number = shard_in(meta);
    if (!number) return;
    const Bytes& blob = meta.blob;
    held->shard = *number;
    held->stripe = to_wire_ptr(Stripe{id,
                                      blob[2],
                                      get_le<uint32_t>(&blob[4]),
                                      std::vector<NodeId>(size_t{blob[2]} + blob[3]),
                                      ChunkId{get_le<uint64_t>(&blob[8])},
                                      Epoch{get_le<uint64_t>(&blob[16])}});
}

bool ShardStore::is_whole(const Stripe& stripe, uint32_t shard) {
    const auto meta = store_.meta(stripe.id);
    return meta && meta->epoch == kShardWhole && meta->blob == shard_record(stripe, shard);
}

// A disk that has lost a part of its log may show holes where blocks were.
Result<store::BlockData> ShardStore::read(const Stripe& stripe, const ShardRange& range) {
    if (!is_whole(stripe, range.shard)) {
        if (store_.has_missing_disk())
            return Status(Errc::unavailable, "the shard may be on a disk that is not mounted");
        return Status(Errc::not_found, "no such shard is here");
    }
    LFS_ASSIGN(store::BlockData blocks,
               store_.read(stripe.id, range.first * kBlockSize, range.count * kBlockSize));
    if (range.first >= stripe.part()) {
        if (std::ranges::count(blocks.hole, true) == 0) return blocks;
    } else if (store_.doubt(stripe.id) == store::Doubt::none) {
        return blocks;
    } else {
        LFS_ASSIGN(const store::BlockData table, read(stripe, table_for(stripe, range)));
        if (sums_of(blocks) == sums_in(table, stripe, range)) return blocks;
    }
    return Status(Errc::corrupt, "the disk has lost a part of the shard");
}

Status ShardStore::begin(const Stripe& stripe,
                         uint32_t shard,
                         const store::Lineage& lineage,
                         StorageClass wanted) {
    store::WriteRecord record;
    record.chunk = stripe.id;
    record.storage_class = wanted;
    record.lineage = lineage;
    record.origin = store::Sharing::any_relative(store_, stripe.id, lineage);
    record.kind = store::RecordKind::create;
    record.version_vector = RestoreHints{stripe.position}.encode_with({});
    record.name.epoch = kShardBegun;
    record.blob = shard_record(stripe, shard);
    return store_.write(std::move(record), {}, [](const Status& status) {
        ignore(status, "the next record fails too");
    });
}

bool ShardStore::ends_at(const Stripe& stripe, uint32_t shard, uint32_t block) {
    const auto meta = store_.meta(stripe.id);
    return meta && meta->length == block * kBlockSize && meta->blob == shard_record(stripe, shard);
}

void ShardStore::write(ChunkId id, const store::BlockData& blocks, const StatusDone& done) {
    const uint64_t end = blocks.first_block * kBlockSize + blocks.data.size();
    const Status status = store_.rewrite_blocks(id, blocks, {}, end, done);
    if (!status.is_ok()) done(status);
}

void ShardStore::finish(ChunkId id, const StatusDone& done) {
    store::WriteRecord record;
    record.chunk = id;
    record.kind = store::RecordKind::set_epoch;
    record.name.epoch = kShardWhole;
    record.whole = true;
    const Status status = store_.write(std::move(record), {}, done);
    if (!status.is_ok()) done(status);
}

}  // namespace lumeofs::replication
