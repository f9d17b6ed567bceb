// SPDX-License-Identifier: Apache-2.0
#include "common/wire/stripe.h"

namespace lumeofs {

bool Stripe::is_possible() const {
    for (uint32_t i = 0; i < width(); ++i) {
        if (!nodes[i] || shard_of(nodes[i]) != i) return false;
    }
    return k >= 2 && k < width() && width() <= kMaxShards && blocks <= kBlocksPerChunk;
}

std::unique_ptr<wire::StripeT> to_wire_ptr(const Stripe& stripe) {
    auto sent = std::make_unique<wire::StripeT>();
    sent->id = stripe.id.value;
    sent->k = stripe.k;
    sent->blocks = stripe.blocks;
    sent->chunk = stripe.chunk.value;
    sent->sealed = stripe.sealed.value;
    sent->ino = stripe.position.ino.value;
    sent->index = stripe.position.index;
    for (NodeId node : stripe.nodes) sent->nodes.push_back(node.value);
    return sent;
}

Result<Stripe> stripe_of(const wire::StripeT* sent) {
    if (sent == nullptr || sent->nodes.size() > kMaxShards)
        return Status(Errc::corrupt, "no stripe");
    Stripe stripe{
        ChunkId{sent->id}, sent->k, sent->blocks, {}, ChunkId{sent->chunk}, Epoch{sent->sealed}};
    for (uint64_t node : sent->nodes) stripe.nodes.push_back(NodeId{node});
    stripe.position = {InodeId{sent->ino}, sent->index};
    if (!stripe.is_possible()) return Status(Errc::corrupt, "a stripe that cannot be");
    return stripe;
}

}  // namespace lumeofs
