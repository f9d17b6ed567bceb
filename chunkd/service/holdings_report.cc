// SPDX-License-Identifier: Apache-2.0
#include "chunkd/service/holdings_report.h"

#include <algorithm>
#include <utility>

#include "chunkd/replication/shards/shard_store.h"
#include "common/wire/write_name.h"

namespace lumeofs::chunkd {

namespace {

constexpr uint32_t kIdsPerPage = 1024;
constexpr Nanos kPause = 100 * kMillisecond;  // between pieces: a herd of nodes reports at once
constexpr uint64_t kReportSlots = 100;        // of kPause each, after an election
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
    after_ = sums_to_ = {};
    ids_to_ = by_id || ids_left ? kAll : ChunkId{};
    turn_.restart();
    timer_.start(kPause, [this] { next(); });
}

void HoldingsReport::begin_staggered() {
    // The leader must soon learn of lost copies, and an unfinished report may be that of a start.
    const bool is_urgent =
        turn_.is_active() || std::ranges::any_of(store_.disks(), [](const auto& disk) {
            return !disk.removed && disk.state != store::DiskState::ok;
        });
    const uint64_t slot = is_urgent ? 0 : (self_.value - 1) % kReportSlots;
    const Nanos delay = static_cast<Nanos>(slot) * kPause;
    begin(incarnation_, false);
    begun_at_ += delay;  // the hourly reports keep the distance
    timer_.start(kPause + delay, [this] { next(); });
}

void HoldingsReport::stop() {
    turn_.end();
    timer_.stop();
}

void HoldingsReport::next() {
    if (after_ < ids_to_) return send_ids();
    if (after_ < sums_to_) return send_sum();
    sum_ranges(after_, kAll, {});
}

// It may be left from a move that was given up, which a digest would not show.
bool HoldingsReport::has_half_shard(const std::vector<store::ChunkListing>& page) const {
    return std::ranges::any_of(page, [this](const store::ChunkListing& one) {
        return one.epoch == kShardBegun && one.applied.sequence == 0 &&
               replication::ShardStore(store_).shard(one.chunk);
    });
}

// One page per task. The digest covers the first page and the rest of its last range.
void HoldingsReport::sum_ranges(ChunkId from, ChunkId end, wire::RangeDigest held) {
    auto page = copies_of(store_, group_, from, wire::kCopiesPerSum);
    std::erase_if(page, [end](const auto& one) { return one.chunk > end; });
    const bool has_more = page.size() == wire::kCopiesPerSum;
    if (has_more) end = wire::end_of_range(page.back().chunk);
    if (has_half_shard(page)) {
        sums_to_ = end;
        return send_sum();
    }
    for (const store::ChunkListing& one : page) {
        if (one.doubt != store::Doubt::all) held.add(one.chunk);
    }
    if (!has_more) return send_digest(end, held.count, held.sum, true);
    timer_.start(kPause / 2, [=, this, last = page.back().chunk] { sum_ranges(last, end, held); });
}

void HoldingsReport::send_sum() {
    auto page = copies_of(store_, group_, after_, wire::kCopiesPerSum);
    std::erase_if(page, [this](const auto& one) { return one.chunk > sums_to_; });
    const ChunkId end = page.size() < wire::kCopiesPerSum ? sums_to_ : page.back().chunk;
    if (has_half_shard(page)) {
        ids_to_ = end;
        return send_ids();
    }
    wire::Holdings held;
    for (const store::ChunkListing& one : page) {
        if (one.doubt != store::Doubt::all) held.add(one.chunk);
    }
    send_digest(end, held.count, held.sum, false);
}

void HoldingsReport::send_digest(ChunkId end, uint32_t count, uint64_t sum, bool of_ranges) {
    wire::ChunkDigestT digest;
    digest.node = self_.value;
    digest.incarnation = incarnation_;
    digest.after = after_.value;
    digest.end = end.value;
    digest.count = count;
    digest.sum = sum;
    digest.of_ranges = of_ranges;
    wire::NodeOpUnion op;
    op.Set(std::move(digest));
    send(std::move(op), [this, end, of_ranges](const wire::ConfigReplyT& reply) {
        if (!reply.differs) return went_to(end);
        (of_ranges ? sums_to_ : ids_to_) = end;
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
