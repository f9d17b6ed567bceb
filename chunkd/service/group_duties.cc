// SPDX-License-Identifier: Apache-2.0
#include "chunkd/service/group_duties.h"

#include <algorithm>
#include <utility>

#include "chunkd/replication/encoder.h"
#include "common/base/log.h"
#include "common/base/planted_bug.h"

namespace lumeofs::chunkd {

namespace {

constexpr Nanos kFencePatience = kSecond / 2;

void note(std::map<uint64_t, uint64_t>& removals, uint64_t chunk, uint64_t epoch) {
    uint64_t& known = removals[chunk];
    known = std::max(known, epoch);
}

std::string_view order_action(wire::OrderKind kind) {
    switch (kind) {
        case wire::OrderKind::remove_chunk: return "delete";
        case wire::OrderKind::fill_joiner: return "copy";
        case wire::OrderKind::adopt: return "update the replica list of";
        case wire::OrderKind::check_copies: return "check the replicas of";
        case wire::OrderKind::encode: return "erasure-code";
        case wire::OrderKind::mend_shard: return "rebuild a shard of";
        case wire::OrderKind::measure_sharing: return "measure";
        case wire::OrderKind::place: return "move";
    }
    return "work on";
}

}  // namespace

GroupDuties::GroupDuties(Loop& loop,
                         replication::Driver& driver,
                         uint64_t term,
                         std::function<void()> beat_soon)
    : loop_(loop), driver_(driver), beat_soon_(std::move(beat_soon)), term_(term) {}

void GroupDuties::fill_heartbeat(wire::HeartbeatT* beat) {
    beat->acked_fence = fence_acked_;
    for (const auto& [chunk, epoch] : std::exchange(removals_, {})) {
        note(removals_sent_, chunk, epoch);
    }
    orders_sent_.merge(orders_done_);
    for (const auto& [chunk, epoch] : removals_sent_) {
        beat->acked_removals.push_back(chunk);
        beat->acked_removals.push_back(epoch);
    }
    for (const auto& removal : heard_) {
        if (adopting_.contains(removal))
            beat->heard_removals.insert(beat->heard_removals.end(),
                                        {removal.first, removal.second});
    }
    beat->orders_term = term_;
    beat->done_orders.assign(orders_sent_.begin(), orders_sent_.end());
    for (const auto& [number, outcome] : outcomes_) beat->outcomes.push_back(outcome);
}

void GroupDuties::on_beat_lost() {
    for (const auto& [chunk, epoch] : std::exchange(removals_sent_, {})) {
        note(removals_, chunk, epoch);
    }
    orders_done_.merge(orders_sent_);
}

bool GroupDuties::on_beat(const wire::HeartbeatReplyT& reply) {
    removals_sent_.clear();
    for (uint64_t number : orders_sent_) {
        orders_open_.erase(number);
        outcomes_.erase(number);
    }
    orders_sent_.clear();
    const bool another = follow(reply.term);
    take_fences(reply);
    take_removals(reply);
    for (const auto& order : reply.orders) {
        if (order) obey(*order, reply.term);
    }
    return another;
}

// Another leader numbers its orders anew.
bool GroupDuties::follow(uint64_t term) {
    if (term <= term_) return false;
    const bool another = term_ != 0;
    term_ = term;
    orders_open_.clear();
    orders_done_.clear();
    outcomes_.clear();
    return another;
}

void GroupDuties::take_fences(const wire::HeartbeatReplyT& reply) {
    driver_.fence(reply.fenced_sessions);
    if (reply.fence_number > fence_wanted_) {
        if (fence_acked_ == fence_wanted_) fence_heard_at_ = loop_.now();
        fence_wanted_ = reply.fence_number;
        loop_.after(kFencePatience, lifetime_.guard([this] { acknowledge_fence(); }));
    }
    acknowledge_fence();
}

void GroupDuties::acknowledge_fence() {
    if (fence_acked_ >= fence_wanted_) return;
    const bool patient = loop_.now() - fence_heard_at_ < kFencePatience ||
                         planted_bug("chunkd.fence_waits_for_members");
    if (patient && driver_.pending_fenced()) return;
    fence_acked_ = fence_wanted_;
    beat_soon_();
}

// The lease is withheld until all removals were heard, so those of a hung disk must not hold up the
// next page. Healthy disks set the pace.
void GroupDuties::take_removals(const wire::HeartbeatReplyT& reply) {
    const auto before = std::exchange(heard_, {});
    for (const auto& grant : reply.removals) {
        if (!grant) continue;
        if (driver_.store().load(ChunkId{grant->chunk}).stalled)
            heard_.emplace_back(grant->chunk, grant->epoch);
        adopt_removal(*grant);
    }
    if (reply.lease_ns == 0 && heard_ != before) beat_soon_();
}

void GroupDuties::adopt_removal(const wire::ChunkGrantT& grant) {
    if (!adopting_.emplace(grant.chunk, grant.epoch).second) return;  // each heartbeat repeats it
    driver_.adopt(
        grant,
        lifetime_.guard([this, chunk = grant.chunk, epoch = grant.epoch](const Status& status) {
            adopting_.erase({chunk, epoch});
            if (!status.is_ok()) return;
            note(removals_, chunk, epoch);
            beat_soon_();
        }));
}

void GroupDuties::order_done(uint64_t number) {
    orders_done_.insert(number);
    beat_soon_();
}

// One cause usually fails the orders of many chunks, and again with each heartbeat.
void GroupDuties::log_failure(wire::OrderKind kind, uint64_t chunk, const Status& why) {
    const auto [logged, is_first] = logged_at_.try_emplace({kind, why.code()}, loop_.now());
    if (!is_first && loop_.now() - logged->second < kMinute) return;
    logged->second = loop_.now();
    LFS_LOG(warn,
            "cannot {} chunk {}, and maybe others: {}; the leader retries if necessary",
            order_action(kind),
            chunk,
            why.to_string());
}

void GroupDuties::obey(const wire::OrderT& order, uint64_t term) {
    if (!order.grant || order.term < term_ || term < term_) return;  // of a deposed leader
    if (!orders_open_.insert(order.number).second) return;           // repeated until it is done
    auto done = lifetime_.guard(
        [this, number = order.number, kind = order.kind, chunk = order.grant->chunk, term](
            const Status& status) {
            // The number means something else to the leader of another term.
            if (term != term_) return;
            if (status.is_ok()) return order_done(number);
            orders_open_.erase(number);  // tried again with the next heartbeat
            log_failure(kind, chunk, status);
        });
    switch (order.kind) {
        case wire::OrderKind::remove_chunk: {
            const auto remove = lifetime_.guard([this,
                                                 done,
                                                 term,
                                                 chunk = ChunkId{order.grant->chunk},
                                                 epoch = Epoch{order.grant->epoch}] {
                if (term == term_) driver_.remove_chunk(chunk, epoch, done);
            });
            const Result<Stripe> moved = stripe_of(order.stripe.get());
            return moved ? driver_.shards().offer(*moved, remove) : remove();
        }
        case wire::OrderKind::fill_joiner:
            // Done when it is taken up; metad gives it again while the joiner is one.
            return driver_.fill_joiner(*order.grant, NodeId{order.node}, done);
        case wire::OrderKind::adopt: return driver_.adopt(*order.grant, done);
        case wire::OrderKind::check_copies: return driver_.check_copies(*order.grant, done);
        case wire::OrderKind::measure_sharing:
        case wire::OrderKind::place:
        case wire::OrderKind::encode:
        case wire::OrderKind::mend_shard: return obey_once(order, done);
    }
    done(Status(Errc::nosys, "an order that this release does not know"));
}

// It is done also when it has failed: metad decides what comes next.
void GroupDuties::obey_once(const wire::OrderT& order, const replication::StatusDone& done) {
    auto ended = lifetime_.guard([this, done, number = order.number, term = term_](
                                     const Result<uint32_t>& blocks) {
        if (term != term_) return;
        outcomes_[number] = {number, blocks ? *blocks : 0, static_cast<uint16_t>(blocks.code())};
        done(Status());
    });
    const ChunkId stored{order.grant->stripe ? order.grant->stripe->id : order.grant->chunk};
    const StorageClass wanted{order.grant->storage_class};
    if (order.kind == wire::OrderKind::measure_sharing)
        return driver_.measure_sharing(stored, ended);
    if (order.kind == wire::OrderKind::place) return driver_.store().place(stored, wanted, ended);
    Result<Stripe> stripe = stripe_of(order.stripe.get());
    if (!stripe) return ended(stripe.status());
    stripe->position = {InodeId{order.grant->ino}, order.grant->index};
    if (order.kind == wire::OrderKind::mend_shard) {
        const replication::ShardOrder task{
            *stripe, order.shard, replication::shard_lineage(order), order.offline, wanted};
        return driver_.mend_shard(task, ended);
    }
    replication::encode_chunk(driver_, order, std::move(*stripe), ended);
}

}  // namespace lumeofs::chunkd
