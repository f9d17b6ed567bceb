// SPDX-License-Identifier: Apache-2.0
#include "chunkd/service/holdings_report.h"

#include <utility>

#include "chunkd/replication/shards/shard_store.h"
#include "common/wire/holdings.h"
#include "common/wire/write_name.h"

namespace lumeofs::chunkd {

namespace {

constexpr uint32_t kIdsPerPage = 1024;
constexpr Nanos kPause = 100 * kMillisecond;  // between pieces: a herd of nodes reports at once
constexpr ChunkId kAll{UINT64_MAX};

}  // namespace

std::vector<store::ChunkListing> copies_of(const store::ChunkStore& store,
                                           uint32_t group,
                                           ChunkId after,
                                           uint32_t most) {
    auto page = store.list(std::max(after, ChunkId{make_id(group, 0, 0)}), most);
    std::erase_if(page, [group](const auto& one) { return group_of(one.chunk) != group; });
    return page;
}

void HoldingsReport::begin(uint64_t incarnation, bool by_id) {
    // Chunks that were to be named one by one still are.
    const bool ids_left = turn_.is_active() && incarnation == incarnation_ && ids_to_ == kAll;
    incarnation_ = incarnation;
    begun_at_ = loop_.now();
    after_ = {};
    ids_to_ = by_id || ids_left ? kAll : ChunkId{};
    turn_.restart();
    timer_.start(kPause, [this] { next(); });
}

void HoldingsReport::stop() {
    turn_.end();
    timer_.stop();
}

void HoldingsReport::next() {
    if (after_ < ids_to_) return send_ids();
    send_sum();
}

void HoldingsReport::send_sum() {
    const auto page = copies_of(store_, group_, after_, wire::kCopiesPerSum);
    const ChunkId end = page.size() < wire::kCopiesPerSum ? kAll : page.back().chunk;
    wire::Holdings held;
    for (const store::ChunkListing& one : page) {
        const bool is_half_shard = one.epoch == kShardBegun && one.applied.sequence == 0 &&
                                   replication::ShardStore(store_).shard(one.chunk);
        // It may be left from a move that was given up, which a digest would not show.
        if (is_half_shard) {
            ids_to_ = end;
            return send_ids();
        }
        if (one.doubt != store::Doubt::all) held.add(one.chunk);
    }
    wire::ChunkDigestT digest;
    digest.node = self_.value;
    digest.incarnation = incarnation_;
    digest.after = after_.value;
    digest.end = end.value;
    digest.count = held.count;
    digest.sum = held.sum;
    wire::NodeOpUnion op;
    op.Set(std::move(digest));
    send(std::move(op), [this, end](const wire::ConfigReplyT& reply) {
        if (!reply.differs) return went_to(end);
        ids_to_ = end;
        timer_.start(0, [this] { next(); });
    });
}

void HoldingsReport::send_ids() {
    const auto page = copies_of(store_, group_, after_, kIdsPerPage);
    wire::ChunkReportT report;
    for (const store::ChunkListing& one : page) {
        if (one.chunk > ids_to_) break;
        auto held = std::make_unique<wire::HeldChunkT>();
        held->chunk = one.chunk.value;
        held->epoch = one.epoch.value;
        held->applied = to_wire_ptr(one.applied);
        held->doubtful = one.doubt == store::Doubt::all;
        // Adopted metadata may not know that it is here [18].
        const uint64_t generation = generation_of(Incarnation{incarnation_});
        const bool is_older = one.chunk.value != make_id(group_, generation, one.chunk.value);
        if (is_older && one.epoch == kShardWhole)
            replication::ShardStore(store_).describe(held.get());
        report.chunks.push_back(std::move(held));
    }
    const ChunkId end = report.chunks.size() < kIdsPerPage ? ids_to_ : page.back().chunk;
    report.node = self_.value;
    report.incarnation = incarnation_;
    report.after = after_.value;
    report.end = end.value;
    wire::NodeOpUnion op;
    op.Set(std::move(report));
    send(std::move(op), [this, end](const wire::ConfigReplyT& reply) {
        for (const auto& grant : reply.grants) {
            if (grant) needs_.adopt(*grant);
        }
        needs_.answered_to(end);
        went_to(end);
    });
}

void HoldingsReport::send(wire::NodeOpUnion op,
                          std::function<void(const wire::ConfigReplyT&)> answered) {
    needs_.call(std::move(op),
                5 * kSecond,
                turn_.guard([this, answered = std::move(answered)](
                                const Result<wire::ConfigReplyT>& reply) {
                    if (reply.is_ok() && reply->errc == 0) return answered(*reply);
                    timer_.start(kPause, [this] { next(); });
                }));
}

void HoldingsReport::went_to(ChunkId end) {
    after_ = end;
    if (end == kAll) return turn_.end();
    timer_.start(kPause, [this] { next(); });
}

}  // namespace lumeofs::chunkd
