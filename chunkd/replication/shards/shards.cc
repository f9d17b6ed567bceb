// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/shards/shards.h"

#include <algorithm>

#include "chunkd/replication/base/slices.h"
#include "chunkd/replication/roles/client_requests.h"
#include "common/base/log.h"
#include "common/wire/codec.h"

namespace lumeofs::replication {

namespace {

// With more lost blocks, the shard on an offline node is worth more than a new one.
constexpr uint32_t kLostBlocksMax = 1024;

Result<Stripe> stripe_for(const wire::ChunkGrantT& grant, uint64_t offset, uint64_t length) {
    LFS_ASSIGN(Stripe stripe, stripe_of(grant.stripe.get()));
    const bool fits = length > 0 && offset < kChunkSize && length <= kChunkSize - offset;
    if (!fits || stripe.blocks == 0) return Status(Errc::inval, "no range of this chunk");
    return stripe;
}

Result<Stripe> stripe_for(const wire::ShardBlocksT& message) {
    LFS_ASSIGN(Stripe stripe, stripe_of(message.stripe.get()));
    const uint64_t end = uint64_t{message.first} + message.count;
    if (stripe.blocks == 0 || message.index >= stripe.width() || message.count == 0 ||
        end > (message.first < stripe.part() ? stripe.part() : table_of(stripe, 0).end())) {
        return Status(Errc::inval, "no range of this shard");
    }
    return stripe;
}

void answer_error(const ChunkAnswer& answer, const Status& status) {
    wire::ChunkReplyT reply;
    reply.block_lost = status.code() == Errc::nodata;
    reply.errc = static_cast<uint16_t>(reply.block_lost ? Errc::corrupt : status.code());
    reply.text = status.text();
    answer(std::move(reply), {});
}

}  // namespace

store::Lineage shard_lineage(const wire::OrderT& order) {
    const wire::ChunkGrantT& chunk = *order.grant;
    if (order.shard_family != 0) return {ChunkId{~order.shard_family}, chunk.branch};
    return {ChunkId{~(chunk.family != 0 ? chunk.family : chunk.chunk)}, chunk.branch};
}

// ------------------------------------------------------------------------------------------- reads

void Shards::serve(const wire::ReadChunkT& request, const ChunkAnswer& answer) {
    const uint64_t offset = request.offset, length = request.length;
    const Result<Stripe> stripe = stripe_for(*request.grant, offset, length);
    if (!stripe) return answer_error(answer, stripe.status());
    if (length > kMaxIoBytes) return answer_error(answer, Status(Errc::inval));
    ++host_.stats().reads;
    const auto read = [=](const auto& blocks) {
        if (!blocks) return answer_error(answer, blocks.status());
        wire::ChunkReplyT reply;
        Buffer payload;
        reply.checksums = slice_checksums(*blocks, offset, length, &payload);
        answer(std::move(reply), std::move(payload));
    };
    reader_.read(
        *stripe, offset, length, StripeReader::Way::holder_last, read, key_of(*request.grant));
}

// The table has the data shards one behind the other, as the chunk has.
void Shards::serve(const wire::ChunkExtentsT& request, const ChunkAnswer& answer) {
    const Result<Stripe> stripe = stripe_for(*request.grant, request.offset, request.length);
    if (!stripe) return answer_error(answer, stripe.status());
    const auto first = static_cast<uint32_t>(request.offset / kBlockSize);
    const auto last = static_cast<uint32_t>((request.offset + request.length - 1) / kBlockSize);
    if (first >= stripe->blocks) return answer({}, {});
    const ShardRange range{0, first, std::min(last + 1, stripe->blocks) - first};
    reader_.sums(*stripe, range, [=](const Result<ShardSums>& sums) {
        // Without a table all counts as data: a read tells of the damage.
        if (!sums && sums.code() != Errc::corrupt) return answer_error(answer, sums.status());
        wire::ChunkReplyT reply;
        for (uint32_t from = 0, to = 0; from < range.count; from = ++to) {
            while (to < range.count && (!sums || (*sums)[to] != kHoleSum)) ++to;
            if (to > from)
                reply.extents.emplace_back((first + from) * kBlockSize, (to - from) * kBlockSize);
        }
        answer(std::move(reply), {});
    });
}

void Shards::on_request(RpcRequest request) {
    const Responder to = request.responder;
    const auto message = wire::decode<wire::ShardBlocks>(request.body);
    if (!message) return to.reply(Status(Errc::protocol, "no request about a shard"));
    if (request.method == static_cast<uint16_t>(Method::put_shard) && message->count == 0)
        return take_offer(*message, [to](const Status& status) { to.reply(status); });
    const Result<Stripe> stripe = stripe_for(*message);
    if (!stripe) return to.reply(stripe.status());
    const store::DiskLoad load = host_.store().load(stripe->id);
    if (!load.can_read()) return to.reply(Status(Errc::busy, "the disk is not ready"));
    to.report_progress([&store = host_.store(), id = stripe->id, alive = host_.lifetime().watch()] {
        return !alive.expired() && !store.load(id).stalled;
    });
    if (request.method == static_cast<uint16_t>(Method::put_shard)) {
        return put(
            *message, std::move(request.payload), [to](const Status& status) { to.reply(status); });
    }
    const store::Access access{
        stripe->id, message->first * kBlockSize, message->count * kBlockSize, Use::read};
    if (!host_.prepare(access, [this, request] { on_request(request); })) return;
    auto blocks = own_.read(*stripe, {message->index, message->first, message->count});
    if (!blocks) return to.reply(blocks.status());
    wire::CompareReplyT reply;
    reply.checksums = std::move(blocks->plain);
    reply.holes = std::move(blocks->hole);
    to.reply_ok(wire::encode<wire::CompareReply>(reply), std::move(blocks->data));
}

// ------------------------------------------------------------------------------------------ writes

// Each message names the end of the one before, so a shard that has missed one is never whole.
void Shards::put(const wire::ShardBlocksT& message, Buffer payload, const StatusDone& done) {
    const Result<Stripe> stripe = stripe_for(message);
    if (!stripe) return done(stripe.status());
    const ChunkId id = stripe->id;
    if (payload.size() != message.count * kBlockSize) return done(Status(Errc::inval));
    if (message.previous == 0) {
        const auto retry = [=, this] { put(message, payload, done); };
        store::Access access = in_background(id, 0, 0, Use::write);
        access.storage_class = {message.storage_class};
        if (!host_.prepare(access, retry)) return;
        const Status begun = own_.begin(*stripe,
                                        message.index,
                                        {ChunkId{message.family}, message.branch},
                                        access.storage_class);
        if (!begun.is_ok()) return done(begun);
    }
    append(message, *stripe, payload, done);
}

void Shards::append(const wire::ShardBlocksT& message,
                    const Stripe& stripe,
                    const Buffer& payload,
                    const StatusDone& done) {
    const ChunkId id = stripe.id;
    store::Access access = in_background(id, message.first, message.count, Use::write);
    access.plain = message.checksums;
    if (!host_.prepare(access, [=, this] { append(message, stripe, payload, done); })) return;
    if (mendings_.contains(id) || !own_.ends_at(stripe, message.index, message.previous)) {
        return done(Status(Errc::gap, "the shard lacks the blocks before these"));
    }
    const bool is_last = message.first + message.count == table_of(stripe, 0).end();
    store::BlockData blocks{message.first, payload, message.checksums, message.holes, {}};
    blocks.deduplicate = true;
    own_.write(id, blocks, lifetime_.guard([this, id, is_last, done](const Status& status) {
        if (status.is_ok() && is_last) return own_.finish(id, done);
        done(status);
    }));
}

void Shards::remove(ChunkId id, const StatusDone& done) {
    if (const auto job = mendings_.find(id); job != mendings_.end()) {
        end(MendingPtr(job->second), Status(Errc::canceled));
    }
    const Status status = host_.store().remove(id, done);
    if (!status.is_ok()) done(status);
}

// ----------------------------------------------------------------------------------------- mending

void Shards::mend(const ShardOrder& order, CountDone done) {
    const Stripe& stripe = order.stripe;
    const uint32_t shard = order.shard;
    if (stripe.blocks == 0 || shard >= stripe.width()) return done(Status(Errc::inval));
    if (mendings_.contains(stripe.id)) return done(Status(Errc::busy, "it is being mended"));
    if (own_.is_whole(stripe, shard) && host_.store().doubt(stripe.id) == store::Doubt::none) {
        return done(0u);
    }
    const MendingPtr job = mendings_[stripe.id] = std::make_shared<Mending>();
    static_cast<ShardOrder&>(*job) = order;
    job->next = 0;
    job->waiting.push_back(std::move(done));
    own_.shard(stripe.id).value_or(shard) == shard ? begin(job) : make_way(job);
}

// Another shard of the stripe is here, and metad does not know it: this disk is older than a move,
// or the metadata is [18]. That shard goes only if K others are there without it.
void Shards::make_way(const MendingPtr& job) {
    const auto removed = lifetime_.guard([this, job](const Status& status) {
        if (is_on(job)) status.is_ok() ? begin(job) : end(job, status);
    });
    const auto way = StripeReader::Way::holder_last;
    reader_.fetch(job->stripe, {job->shard, 0, 1}, way, [=, this](const auto& made) {
        if (!is_on(job)) return;
        if (!made) return end(job, Status(Errc::exist, "another shard of the stripe is here"));
        const Status status = host_.store().remove(job->stripe.id, removed);
        if (!status.is_ok()) end(job, status);
    });
}

void Shards::begin(const MendingPtr& job) {
    const Status begun =
        has(job->stripe.id) ? Status()
                            : own_.begin(job->stripe, job->shard, job->lineage, job->storage_class);
    begun.is_ok() ? go_on(job) : end(job, begun);
}

// Only metad knows where the other shards are now.
void Shards::heal(ChunkId id, const std::vector<uint32_t>& bad, StatusDone done) {
    const bool is_new = !mendings_.contains(id);
    const MendingPtr job = is_new ? mendings_[id] = std::make_shared<Mending>() : mendings_[id];
    job->bad.insert(bad.begin(), bad.end());
    job->waiting.push_back([done = std::move(done)](const auto& blocks) { done(blocks.status()); });
    if (!is_new) return;
    job->stripe.id = id;
    wire::GetConfigsT question;
    question.node = host_.self().value;
    question.chunks = {id.value};
    wire::NodeOpUnion op;
    op.Set(std::move(question));
    host_.outside().call_metad(
        std::move(op),
        kRpcTimeout,
        lifetime_.guard([this, job, id](const Result<wire::ConfigReplyT>& reply) {
            if (!reply || reply->errc != 0) return end(job, Status(Errc::unavailable));
            auto stripe =
                stripe_of(reply->grants.empty() ? nullptr : reply->grants[0]->stripe.get());
            const auto shard = own_.shard(id);
            if (!stripe || stripe->id != id || !shard || !own_.is_whole(*stripe, *shard)) {
                return end(job, Status(Errc::not_found, "the shard is not in use"));
            }
            job->stripe = std::move(*stripe);
            job->shard = *shard;
            go_on(job);
        }));
}

bool Shards::is_on(const MendingPtr& job) const {
    const auto found = mendings_.find(job->stripe.id);
    return found != mendings_.end() && found->second == job;
}

void Shards::go_on(const MendingPtr& job) {
    host_.loop().post(lifetime_.guard([this, job] {
        if (!is_on(job)) return;
        // Marks the shard as incomplete, so its relatives look beyond it for units to share.
        host_.store().track_writes(job->stripe.id, true);
        if (job->next) return mend_next(job);
        if (!job->bad.empty()) return heal_next(job);
        end(job, job->failure);
    }));
}

// A block that is lost holds up no other run.
void Shards::heal_next(const MendingPtr& job) {
    const uint32_t part = job->stripe.part(), last = table_of(job->stripe, 0).end();
    ShardRange range{job->shard, *job->bad.begin(), 0};
    const uint32_t end = std::min(range.first + job->step, range.first < part ? part : last);
    while (range.end() < end && job->bad.contains(range.end())) ++range.count;
    if (range.count == 0) {  // a lost page of the index names blocks behind the end, too
        job->bad.clear();
        return go_on(job);
    }
    renew(job, range, [this, job, range](const Status& status) {
        if (status.code() == Errc::nodata && range.count > 1) {
            job->step = range.count / 2;
            return go_on(job);
        }
        job->bad.erase(job->bad.lower_bound(range.first), job->bad.lower_bound(range.end()));
        if (status.is_ok()) {
            host_.stats().repaired_blocks += range.count;
            LFS_LOG(warn,
                    "stripe {}: repaired {} bad block(s) from block {}",
                    job->stripe.id.value,
                    range.count,
                    range.first);
        } else {
            job->failure =
                status.code() == Errc::nodata ? Status(Errc::corrupt, status.text()) : status;
        }
        go_on(job);
    });
}

void Shards::mend_next(const MendingPtr& job) {
    const uint32_t first = *job->next, part = job->stripe.part();
    if (first == part) {
        return renew(job, table_of(job->stripe, job->shard), [this, job](const Status& status) {
            if (!status.is_ok()) return end(job, status);
            job->next.reset();
            own_.finish(job->stripe.id, lifetime_.guard([this, job](const Status& durable) {
                if (!durable.is_ok()) return end(job, durable);
                go_on(job);
            }));
        });
    }
    const ShardRange range{
        job->shard,
        first,
        std::min({job->step, kMendedAtOnce - first % kMendedAtOnce, part - first})};
    job->next = range.end();
    reader_.sums(job->stripe, range, [this, job, range](const Result<ShardSums>& sums) {
        if (!sums) return end(job, sums.status());
        mend_range(job, range, *sums);
    });
}

void Shards::mend_range(const MendingPtr& job, const ShardRange& range, const ShardSums& sums) {
    const auto retry = [=, this] { mend_range(job, range, sums); };
    if (!host_.prepare(in_background(job->stripe.id, range.first, range.count, Use::read), retry))
        return;
    if (has_already(*job, range, sums)) return go_on(job);
    renew(job, range, [this, job, range](const Status& status) {
        if (status.code() == Errc::nodata) return skip_lost(job, range);
        if (!status.is_ok()) return end(job, status);
        go_on(job);
    });
}

// The rest of the shard gets its redundancy back, and the lost block stays unreadable.
void Shards::skip_lost(const MendingPtr& job, const ShardRange& range) {
    if (range.count > 1) {
        job->next = range.first;
        job->step = range.count / 2;
        return go_on(job);
    }
    if (++job->lost > kLostBlocksMax)
        return end(job, Status(Errc::corrupt, "too many blocks are lost"));
    LFS_LOG(error,
            "chunk {}: block {} of shard {} is lost",
            job->stripe.chunk.value,
            range.first,
            range.shard);
    store::BlockData block = blocks_of(Buffer::copy_of(Bytes(kBlockSize)), range.first);
    block.plain = {store::kLostSum};
    block.lost = true;
    write(job, block, [this, job](const Status& status) {
        status.is_ok() ? go_on(job) : end(job, status);
    });
}

// An earlier try may have written them, or the disk has lost only others.
bool Shards::has_already(const Mending& job, const ShardRange& range, const ShardSums& sums) {
    const uint64_t offset = range.first * kBlockSize, length = range.count * kBlockSize;
    const auto extents = host_.store().extents(job.stripe.id, offset, length);
    if (extents && extents->empty()) return sums == ShardSums(sums.size(), kHoleSum);
    const auto blocks = host_.store().read(job.stripe.id, offset, length);
    return blocks && sums_of(*blocks) == sums;
}

// `done` is not called if the mending has ended.
void Shards::renew(const MendingPtr& job, const ShardRange& range, const StatusDone& done) {
    const auto way = StripeReader::Way::holder_first;
    const auto fetched = [=, this](Result<store::BlockData> blocks) {
        if (!is_on(job)) return;
        if (!blocks) return done(blocks.status());
        job->written += range.count;
        job->step = std::min(2 * job->step, kMendedAtOnce);
        blocks->deduplicate = true;
        blocks->replaces_bad = job->bad.contains(range.first);
        write(job, *blocks, done);
    };
    reader_.fetch(job->stripe, range, way, fetched, job->offline);
}

void Shards::write(const MendingPtr& job, const store::BlockData& blocks, const StatusDone& done) {
    const ChunkId id = job->stripe.id;
    auto access = in_background(
        id, static_cast<uint32_t>(blocks.first_block), blocks.plain.size(), Use::write);
    access.plain = blocks.plain;
    if (!is_on(job) || !host_.prepare(access, [=, this] { write(job, blocks, done); })) return;
    own_.write(id, blocks, lifetime_.guard([this, job, done](const Status& status) {
        if (is_on(job)) done(status);
    }));
}

void Shards::end(const MendingPtr& job, const Status& status) {
    if (!is_on(job)) return;
    mendings_.erase(job->stripe.id);
    if (host_.store().tracking_period(job->stripe.id) != 0)
        host_.store().track_writes(job->stripe.id, false);
    if (!status.is_ok()) {
        LFS_LOG(warn, "stripe {}: not mended: {}", job->stripe.id.value, status.to_string());
    }
    for (const CountDone& done : job->waiting) done(status.is_ok() ? Result(job->written) : status);
}

}  // namespace lumeofs::replication
