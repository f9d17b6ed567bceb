// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/origin.h"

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
    return request;
}

}  // namespace

struct Origin::Round {
    Question question;
    ChunkAnswer answer;
    wire::ChunkGrantT grant = {};
    std::deque<NodeId> left = {};
    bool corrupt = false;       // a member has said so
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
    round->grant = *grant_;
    for (uint64_t member : grant_->members) round->left.emplace_back(member);
    NodeId holder;  // of the shard: any other node makes the bytes of K shards
    if (const auto stripe = stripe_of(grant_->stripe.get()); stripe && stripe->blocks > 0) {
        holder = stripe->nodes[stripe->shard_at(round->question.offset)];
        if (holder == failed_) holder = {};
    }
    for (NodeId first : {host_.self(), last_good_, holder}) {
        std::ranges::stable_partition(round->left, [first](NodeId one) { return one == first; });
    }
    ask_next(round);
}

void Origin::ask_next(const RoundPtr& round) {
    if (round->left.empty()) {
        grant_.reset();
        has_failed_ = true;
        const bool damaged = round->corrupt && !round->other_errors;
        return round->answer(refusal(damaged ? Errc::corrupt : Errc::unavailable), {});
    }
    const NodeId node = round->left.front();
    round->left.pop_front();
    const ChunkAnswer done = [self = shared_from_this(), round, node](auto reply, Buffer payload) {
        self->answered(round, node, std::move(reply), std::move(payload));
    };
    const auto bytes = request_for<wire::ReadChunkT>(round->grant, round->question);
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

void Origin::answered(const RoundPtr& round, NodeId node, wire::ChunkReplyT reply, Buffer payload) {
    const Question& question = round->question;
    const auto errc = static_cast<Errc>(reply.errc);
    if (errc == Errc::nodata) return round->answer(refusal(errc), {});
    // Our own store has just verified its bytes.
    const bool whole = question.extents || node == host_.self() ||
                       (payload.size() <= question.length &&
                        pieces_match(question.offset, payload.view(), reply.checksums));
    if (errc != Errc::ok || !whole) {
        failed_ = node;
        round->corrupt |= errc == Errc::corrupt;
        round->other_errors |= errc != Errc::corrupt && reply.redirect == 0;
        return ask_next(round);
    }
    has_failed_ = false;
    last_good_ = node;
    reply.commit_point.reset();  // of another chunk
    round->answer(std::move(reply), std::move(payload));
}

}  // namespace lumeofs::replication
