// SPDX-License-Identifier: Apache-2.0
// A shard that was rebuilt while its holder was offline may lack blocks that only the old shard
// has. Before the old holder deletes it, it sends an offer: a put_shard without blocks, whose
// stripe still names the old holder. The new one answers when it has fetched what it lacks.
#include "chunkd/replication/shards/shards.h"

namespace lumeofs::replication {

void Shards::offer(const Stripe& stripe, const Task& done, int tries) {
    constexpr int kOffersMax = 30;  // other deletions wait behind this one
    if (!host_.prepare({stripe.id}, [=, this] { offer(stripe, done, tries); })) return;
    const uint32_t shard = own_.shard(stripe.id).value_or(stripe.width());
    if (tries == kOffersMax || shard >= stripe.width() || !own_.is_whole(stripe, shard))
        return done();
    Stripe former = stripe;
    former.nodes[shard] = host_.self();
    const auto answered = [=, this](const RpcReply& reply) {
        const Errc code = reply.status.code();
        if (code == Errc::ok || code == Errc::inval || code == Errc::corrupt) return done();
        host_.loop().after(kSecond, lifetime_.guard([=, this] { offer(stripe, done, tries + 1); }));
    };
    host_.outside().call_node(stripe.nodes[shard],
                              Method::put_shard,
                              wire::encode<wire::ShardBlocks>(shard_message(former, {shard, 0, 0})),
                              {},
                              kRpcTimeout,
                              lifetime_.guard(answered));
}

void Shards::take_offer(const wire::ShardBlocksT& message, const StatusDone& done) {
    const Result<Stripe> stripe = stripe_of(message.stripe.get());
    if (!stripe || message.index >= stripe->width()) return done(Status(Errc::inval));
    const auto retry = [=, this] { take_offer(message, done); };
    if (!host_.prepare(in_background(stripe->id, 0, stripe->part(), Use::tables), retry)) return;
    if (mendings_.contains(stripe->id) || host_.store().doubt(stripe->id) != store::Doubt::none)
        return done(Status(Errc::busy, "the shard is being repaired"));
    if (!own_.is_whole(*stripe, message.index)) return done(Status(Errc::inval));
    const auto sums = host_.store().block_checksums(stripe->id, 0, stripe->part());
    if (!sums) return done(sums.status());
    const auto job = std::make_shared<Mending>();
    for (uint32_t block = 0; block < sums->size(); ++block) {
        if ((*sums)[block] == store::kLostSum) job->bad.insert(block);
    }
    if (job->bad.empty()) return done(Status());
    job->stripe = *stripe;
    job->shard = message.index;
    job->waiting.emplace_back([done](const auto& blocks) { done(blocks.status()); });
    go_on(mendings_[stripe->id] = job);
}

}  // namespace lumeofs::replication
