// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/roles/block_repair.h"

#include "common/base/log.h"
#include "common/wire/codec.h"

namespace lumeofs::replication {

namespace {

constexpr uint32_t kTriesMax = 30;
constexpr uint32_t kRunMax = 256;
constexpr Nanos kTryAgain = 100 * kMillisecond;
constexpr Nanos kMayComeBack = 120 * kSecond;

}  // namespace

BlockRepair::BlockRepair(ReplicaHost& host, Look look) : host_(host), look_(std::move(look)) {}
BlockRepair::~BlockRepair() = default;

void BlockRepair::repair(ChunkId chunk, const std::vector<uint32_t>& blocks, StatusDone done) {
    auto [it, fresh] = jobs_.try_emplace(chunk);
    Job& job = it->second;
    job.blocks.insert(blocks.begin(), blocks.end());
    job.waiters.push_back(std::move(done));
    if (!fresh) return;
    host_.loop().post(lifetime_.guard([this, chunk] {
        auto copy = look_(chunk);
        if (!copy.is_ok()) return finish(chunk, copy.status());
        if (!copy->tracking_elsewhere) host_.store().track_writes(chunk, true);
        next_try(chunk);
    }));
}

void BlockRepair::later(ChunkId chunk) {
    host_.loop().after(kTryAgain, lifetime_.guard([this, chunk] { next_try(chunk); }));
}

void BlockRepair::next_try(ChunkId chunk) {
    auto it = jobs_.find(chunk);
    if (it == jobs_.end()) return;
    Job& job = it->second;
    if (job.blocks.empty()) {
        return finish(chunk, job.hopeless.empty() ? Status() : no_copy(chunk));
    }
    auto copy = look_(chunk);
    if (!copy.is_ok()) return finish(chunk, copy.status());
    if (!copy->floor) {
        if (job.tries++ < kTriesMax) return later(chunk);
        return finish(chunk, Status(Errc::busy, "the replica is being rebuilt"));
    }
    if (const uint64_t period = host_.store().tracking_period(chunk); job.period != period) {
        job.period = period;
        job.from = copy->applied;
    }
    job.from = std::max(job.from, *copy->floor);
    std::vector<NodeId> others;
    for (NodeId node : copy->config.members) {
        if (node != host_.self() && !job.without.contains(node)) others.push_back(node);
    }
    if (others.empty()) {
        // Without any other member none of them has another copy.
        const bool alone = job.without.empty();
        const auto end = alone ? job.blocks.end() : std::next(job.blocks.begin());
        job.hopeless.insert(job.blocks.begin(), end);
        job.blocks.erase(job.blocks.begin(), end);
        job.without.clear();
        job.tries = 0;
        return next_try(chunk);
    }
    if (job.tries++ >= kTriesMax) {
        return finish(chunk, Status(Errc::busy, "no member could repair a bad block yet"));
    }
    const NodeId node = others[(job.tries - 1) % others.size()];
    const uint32_t first = *job.blocks.begin();
    uint32_t count = 0;
    for (uint32_t block : job.blocks) {
        if (block != first + count || count == (job.one_by_one ? 1 : kRunMax)) break;
        ++count;
    }
    wire::CompareBlocksT message;
    message.config = std::make_unique<wire::ChunkGrantT>(to_wire(chunk, copy->config));
    message.incarnation = host_.incarnation().value;
    message.first = first;
    message.count = count;
    message.want_data = true;
    host_.outside().call_node(node,
                              Method::compare_blocks,
                              wire::encode<wire::CompareBlocks>(message),
                              {},
                              kRpcTimeout,
                              lifetime_.guard([this, chunk, node, first, count](RpcReply reply) {
                                  fetched(chunk, node, first, count, std::move(reply));
                              }));
}

void BlockRepair::fetched(
    ChunkId chunk, NodeId from, uint32_t first, uint32_t count, RpcReply rpc) {
    auto it = jobs_.find(chunk);
    if (it == jobs_.end()) return;
    auto reply = rpc.status.is_ok() ? wire::decode<wire::CompareReply>(rpc.body)
                                    : Result<wire::CompareReplyT>(rpc.status);
    if (reply.is_ok() && static_cast<Errc>(reply->errc) == Errc::corrupt) {
        if (count == 1) it->second.without.insert(from);
        it->second.one_by_one = true;
        return next_try(chunk);
    }
    const bool good = reply.is_ok() && reply->errc == 0 && reply->checksums.size() == count &&
                      reply->holes.size() == count && rpc.payload.size() == count * kBlockSize;
    // A member behind us may lack a write to this very block.
    if (!good || from_wire(reply->applied.get()) < it->second.from) return later(chunk);
    store::BlockData blocks;
    blocks.first_block = first;
    blocks.data = std::move(rpc.payload);
    blocks.plain = std::move(reply->checksums);
    for (uint32_t i = 0; i < count; ++i) blocks.hole.push_back(reply->holes[i] != 0);
    blocks.reserved = reply->reserved;
    blocks.deduplicate = blocks.replaces_bad = true;
    rewrite(chunk, blocks, from_wire(reply->applied.get()));
}

// A damaged unit is bad in every relative that shares it. They all share the first repaired one.
void BlockRepair::rewrite(ChunkId chunk, const store::BlockData& blocks, const WriteName& as_of) {
    const auto first = static_cast<uint32_t>(blocks.first_block);
    const auto count = static_cast<uint32_t>(blocks.plain.size());
    store::Access access{chunk, first * kBlockSize, count * kBlockSize, Use::change};
    access.plain = blocks.plain;
    if (!host_.prepare(access, lifetime_.guard([=, this] { rewrite(chunk, blocks, as_of); })))
        return;
    // If a filling has restarted the tracking, a write newer than these blocks may be unknown.
    const auto job = jobs_.find(chunk);
    if (job == jobs_.end() || job->second.period != host_.store().tracking_period(chunk))
        return later(chunk);
    const Status status = host_.store().rewrite_blocks(
        chunk, blocks, as_of, 0, lifetime_.guard([this, chunk, first, count](const Status& result) {
            rewritten(chunk, first, count, result);
        }));
    if (!status.is_ok()) later(chunk);
}

void BlockRepair::rewritten(ChunkId chunk, uint32_t first, uint32_t count, const Status& status) {
    auto it = jobs_.find(chunk);
    if (it == jobs_.end()) return;
    if (!status.is_ok()) return finish(chunk, status);
    for (uint32_t i = 0; i < count; ++i) it->second.blocks.erase(first + i);
    host_.stats().repaired_blocks += count;
    LFS_LOG(warn, "chunk {}: repaired {} bad block(s) from block {}", chunk.value, count, first);
    it->second.tries = 0;
    it->second.without.clear();
    next_try(chunk);
}

Status BlockRepair::no_copy(ChunkId chunk) {
    const Nanos now = host_.loop().now();
    Hopeless& known = hopeless_[chunk];
    if (known.seen == 0 || now - known.seen > kMayComeBack) known.since = now;
    known.seen = now;
    const bool may_come = now - known.since < kMayComeBack;
    return Status(may_come ? Errc::corrupt : Errc::nodata, "a bad block has no other copy");
}

void BlockRepair::finish(ChunkId chunk, const Status& status) {
    auto node = jobs_.extract(chunk);
    if (node.empty()) return;
    if (status.is_ok()) hopeless_.erase(chunk);
    auto copy = look_(chunk);
    if (copy.is_ok() && !copy->tracking_elsewhere) host_.store().track_writes(chunk, false);
    if (!status.is_ok()) {
        LFS_LOG(error, "chunk {}: not repaired: {}", chunk.value, status.to_string());
    }
    for (StatusDone& done : node.mapped().waiters) done(status);
}

// Nothing is given that is undecided. An undecided write here may wait for this very repair, where
// it changes a part of such a block: a serving primary then gives the block as it was committed.
// (It knows that of all it has in doubt: it has named it since it serves.)
void answer_repair(ReplicaHost& host,
                   const LocalCopy& copy,
                   const wire::CompareBlocksT& message,
                   const PeerAnswer<wire::CompareReplyT>& answer) {
    wire::CompareReplyT reply;
    reply.applied = to_wire_ptr(copy.applied());
    auto refuse = [&](const Status& status) {
        reply.errc = static_cast<uint16_t>(status.code());
        answer(std::move(reply), {});
    };
    const uint64_t offset = uint64_t{message.first} * kBlockSize;
    const uint64_t length = uint64_t{message.count} * kBlockSize;
    if (length > kMaxIoBytes || message.first >= kBlocksPerChunk ||
        message.count > kBlocksPerChunk - message.first) {
        return refuse(Status(Errc::inval));
    }
    if (!copy.whole() || !copy.is_member()) return refuse(Status(Errc::not_member));
    const auto undecided = host.store().undecided(copy.chunk(), offset, length);
    if (!undecided.is_ok()) return refuse(undecided.status());
    auto view = store::ReadView::newest;
    if (*undecided) {
        if (copy.role() != Role::serving) {
            return refuse(Status(Errc::busy, "the blocks are being written"));
        }
        reply.applied = to_wire_ptr(copy.commit_point());
        view = store::ReadView::committed;
    }
    std::vector<uint32_t> bad;
    auto blocks = host.store().read(copy.chunk(), offset, length, view, &bad);
    if (!blocks.is_ok()) return refuse(blocks.status());
    reply.checksums = std::move(blocks->plain);
    for (bool hole : blocks->hole) reply.holes.push_back(hole);
    reply.reserved = blocks->reserved;
    if (auto meta = host.store().meta(copy.chunk()); meta.is_ok()) reply.length = meta->length;
    answer(std::move(reply), std::move(blocks->data));
}

}  // namespace lumeofs::replication
