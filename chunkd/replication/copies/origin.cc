// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/copies/origin.h"

#include <algorithm>
#include <deque>

#include "common/wire/codec.h"
#include "common/wire/pieces.h"
#include "common/wire/stripe.h"

namespace lumeofs::replication {
namespace {

wire::ChunkReplyT refusal(Errc errc) {
    wire::ChunkReplyT reply;
    reply.errc = static_cast<uint16_t>(errc);
    return reply;
}

template <typename Request>
Request request_for(const wire::ChunkGrantT& grant, const Origin::Question& question) {
    Request request;
    request.grant = std::make_unique<wire::ChunkGrantT>(grant);
    request.offset = question.offset;
    request.length = question.length;
    request.settled = question.settled;
    return request;
}

}  // namespace

struct Origin::Round {
    Question question;
    ChunkAnswer answer;
    wire::ChunkGrantT grant = {};
    std::deque<NodeId> left = {};
    size_t corrupt = 0;         // members that have said so
    bool other_errors = false;  // one that has neither said so, nor named the primary
};

void Origin::ask(Question question, ChunkAnswer answer) {
    if (question.offset >= length_) return answer({}, {});
    question.length = std::min(question.length, length_ - question.offset);
    const auto round = std::make_shared<Round>(Round{question, std::move(answer)});
    if (grant_) return begin(round);
    waiting_.push_back(round);
    if (waiting_.size() == 1) ask_metad();
}

void Origin::ask_metad() {
    wire::GetConfigsT message;
    message.node = host_.self().value;
    message.chunks = {chunk_.value, origin_.value};
    message.needed = has_failed_;
    wire::NodeOpUnion op;
    op.Set(std::move(message));
    host_.outside().call_metad(
        std::move(op), kRpcTimeout, [self = shared_from_this()](const auto& reply) {
            self->told(reply);
        });
}

void Origin::told(const Result<wire::ConfigReplyT>& reply) {
    const wire::ChunkGrantT *ours = nullptr, *theirs = nullptr;
    for (size_t i = 0; reply.is_ok() && i < reply->grants.size(); ++i) {
        const wire::ChunkGrantT* grant = reply->grants[i].get();
        if (grant->chunk == chunk_.value) ours = grant;
        if (grant->chunk == origin_.value) theirs = grant;
    }
    if (ours && theirs && ours->origin == origin_.value && ours->origin_to == length_) {
        grant_ = *theirs;
    } else if (reply.is_ok()) {
        host_.outbox().ask_config(chunk_);  // it is cloned, cut or gone; or soon in force
    }
    for (const RoundPtr& round : std::exchange(waiting_, {})) {
        grant_ ? begin(round) : round->answer(refusal(Errc::unavailable), {});
    }
}

void Origin::begin(const RoundPtr& round) {
    if (grant_->stripe && round->question.salted)
        return round->answer(refusal(Errc::opnotsupp), {});
    round->grant = *grant_;
    for (uint64_t member : grant_->members) round->left.emplace_back(member);
    NodeId holder;  // of the shard: any other node makes the bytes of K shards
    if (const auto stripe = stripe_of(grant_->stripe.get()); stripe && stripe->blocks > 0) {
        holder = stripe->nodes[stripe->shard_at(round->question.offset)];
        if (holder == failed_) holder = {};
    }
    if (!grant_->stripe && round->question.settled && !round->left.empty())
        holder = round->left.front();
    for (NodeId first : {host_.self(), last_good_, holder}) {
        std::stable_partition(
            round->left.begin(), round->left.end(), [first](NodeId one) { return one == first; });
    }
    ask_next(round);
}

void Origin::ask_next(const RoundPtr& round) {
    if (round->left.empty()) {
        grant_.reset();
        has_failed_ = true;
        const bool damaged = round->corrupt > 0 && (!round->other_errors || round->grant.stripe);
        wire::ChunkReplyT reply = refusal(damaged ? Errc::corrupt : Errc::unavailable);
        // With fewer members, a replica that was removed a moment ago may still bring the block.
        const size_t all =
            std::max<size_t>(round->grant.members.size(), host_.min_write_replicas());
        reply.block_lost = !round->grant.stripe && round->corrupt == all;
        return round->answer(std::move(reply), {});
    }
    const NodeId node = round->left.front();
    round->left.pop_front();
    const ChunkAnswer done = [self = shared_from_this(), round, node](auto reply, Buffer payload) {
        self->answered(round, node, std::move(reply), std::move(payload));
    };
    auto bytes = request_for<wire::ReadChunkT>(round->grant, round->question);
    bytes.salted = round->question.salted;
    auto ranges = request_for<wire::ChunkExtentsT>(round->grant, round->question);
    ranges.reserved_too = round->question.reserved_too;
    const bool extents = round->question.extents;
    if (node == host_.self()) {
        const Nanos deadline = host_.loop().now() + kRpcTimeout;
        return extents ? host_.extents(ranges, deadline, done) : host_.read(bytes, deadline, done);
    }
    host_.outside().call_node(
        node,
        extents ? Method::chunk_extents : Method::read_chunk,
        extents ? wire::encode<wire::ChunkExtents>(ranges) : wire::encode<wire::ReadChunk>(bytes),
        {},
        kRpcTimeout,
        [done](const RpcReply& rpc) {
            auto reply = wire::decode<wire::ChunkReply>(rpc.body);
            if (!rpc.status.is_ok() || !reply.is_ok()) return done(refusal(Errc::unavailable), {});
            done(std::move(reply).value(), rpc.payload);
        });
}

// Metad replaces only a primary that it cannot hear itself. One that is partitioned from us, or
// whose disk hangs, passes its role to the next member.
void Origin::note_primary(const wire::ChunkGrantT& grant, Errc errc) {
    const Nanos now = host_.loop().now();
    if (errc != Errc::unavailable && errc != Errc::busy) {
        primary_failing_since_ = 0;
    } else if (primary_failing_since_ == 0) {
        primary_failing_since_ = now;
    } else if (now - primary_failing_since_ >= kRpcTimeout) {
        primary_failing_since_ = 0;
        host_.outbox().report(origin_, Epoch{grant.epoch}, {NodeId{grant.members[0]}}, Errc::gap);
    }
}

void Origin::answered(const RoundPtr& round, NodeId node, wire::ChunkReplyT reply, Buffer payload) {
    const Question& question = round->question;
    const auto errc = static_cast<Errc>(reply.errc);
    if (question.settled && !round->grant.stripe && node.value == round->grant.members[0] &&
        node != host_.self())
        note_primary(round->grant, errc);
    if (errc == Errc::nodata || errc == Errc::nospc) return round->answer(refusal(errc), {});
    if (reply.block_lost) {  // the holder of a shard has asked all others
        grant_.reset();
        return round->answer(std::move(reply), {});
    }
    // Our own store has just verified its bytes.
    const bool whole = question.extents || question.salted || node == host_.self() ||
                       (payload.size() <= question.length &&
                        pieces_match(question.offset, payload, reply.checksums));
    if (errc != Errc::ok || !whole) {
        failed_ = node;
        if (errc == Errc::corrupt) {
            ++round->corrupt;
            round->question.settled = false;  // the primary got as far as reading it
        }
        round->other_errors |= errc != Errc::corrupt && reply.redirect == 0;
        return ask_next(round);
    }
    has_failed_ = false;
    last_good_ = node;
    reply.commit_point.reset();  // of another chunk
    round->answer(std::move(reply), std::move(payload));
}

}  // namespace lumeofs::replication
