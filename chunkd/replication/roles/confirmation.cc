// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/roles/confirmation.h"

#include <algorithm>
#include <utility>

#include "chunkd/replication/roles/chunk_replica.h"
#include "common/base/log.h"
#include "common/wire/codec.h"

namespace lumeofs::replication {
namespace {

constexpr Nanos kConfirmAgain = 50 * kMillisecond;
constexpr Nanos kAskMetadAgain = kSecond;

}  // namespace

// The primary first: it can also judge.
void Confirmation::ask(Nanos now) {
    if (now < not_before_) return;
    // Metad may have written this copy off while we were away, and tells no removal then [3].
    held_back_ = !host_.is_reported(copy_.chunk()) && !has_heard_metad();
    if (held_back_) return;
    if (tries_ > 0 && copy_.role() == Role::member) ask_metad();  // nobody has answered at once
    if (asking_) return;
    NodeId next;
    bool others = false;
    const std::vector<NodeId>& members = copy_.config().members;
    for (size_t i = 0; i < members.size() && !next; ++i) {
        const NodeId node = members[(tries_ + i) % members.size()];
        if (node == host_.self()) continue;
        others = others || host_.in_reach(node);
        if (host_.outside().node_up(node)) next = node;
    }
    if (!others) return replica_.confirmed();
    if (!next || copy_.role() != Role::member) return;
    ++tries_;
    asking_ = true;
    not_before_ = now + kConfirmAgain;
    compare(next, [this](bool is_equal) {
        asking_ = false;
        if (is_equal) replica_.confirmed();
    });
}

void Confirmation::compare_with_primary() {
    if (std::exchange(asking_primary_, true)) return;
    compare(copy_.config().primary(), [this, fences = host_.fence_count()](bool is_equal) {
        asking_primary_ = false;
        if (is_equal) matched_fences_ = fences;
        replica_.requests().run_waiting();
    });
}

void Confirmation::compare(NodeId node, const std::function<void(bool is_equal)>& done) {
    wire::CompareBlocksT message;
    message.config = copy_.grant();
    message.incarnation = host_.incarnation().value;
    message.want_data = true;
    message.applied = to_wire_ptr(copy_.applied());
    host_.outside().call_node(node,
                              Method::compare_blocks,
                              wire::encode<wire::CompareBlocks>(message),
                              {},
                              kRpcTimeout,
                              replica_.guarded([this, node, done](const RpcReply& reply) {
                                  done(ends_alike(node, reply));
                              }));
}

bool Confirmation::ask_if_held_back() {
    if (!held_back_) return false;
    ask_metad_anew();
    ask(host_.loop().now());
    return true;
}

bool Confirmation::ends_alike(NodeId node, const RpcReply& rpc) {
    if (!rpc.status.is_ok()) return false;
    auto reply = wire::decode<wire::CompareReply>(rpc.body);
    if (!reply.is_ok() || replica_.learn_from_peer(reply->config.get()) || reply->errc != 0)
        return false;
    if (from_wire(reply->applied.get()) == copy_.applied()) return true;
    // One of us lacks a write that is on its way, or more.
    LFS_LOG(info,
            "chunk {}: the copy of node {} ends with another write",
            copy_.chunk().value,
            node.value);
    return false;
}

void Confirmation::answer(const Configuration& config,
                          const PeerAnswer<wire::CompareReplyT>& answer) const {
    wire::CompareReplyT reply;
    reply.applied = to_wire_ptr(copy_.applied());
    if (!copy_.whole() || !copy_.confirmed() || !copy_.is_member()) {
        reply.errc = static_cast<uint16_t>(Errc::not_member);
    }
    if (copy_.config().epoch > config.epoch) reply.config = copy_.grant();
    answer(std::move(reply), {});
}

// ------------------------------------------------------------------------------------------- metad

void Confirmation::told_reached(const WriteName& reached) {
    reached_ = std::max(reached_, reached);
    heard_at_ = host_.loop().now();
}

bool Confirmation::has_heard_metad() {
    if (host_.is_new(copy_.chunk()) || heard_at_ != 0) return true;
    ask_metad();
    return false;
}

void Confirmation::ask_metad() {
    const Nanos now = host_.loop().now();
    if (metad_asked_at_ == 0 || now - metad_asked_at_ >= kAskMetadAgain) {
        metad_asked_at_ = now;
        host_.outbox().ask_config(copy_.chunk());
    }
    host_.wake(copy_.chunk());
}

// A copy that was loaded from the disk may lack the end of what it had answered for, and no
// member need know: they hear of a commit later. Metad has heard of it from the client,
// before anybody else could see it.
bool Confirmation::measure() {
    if (host_.is_new(copy_.chunk())) return true;
    if (!has_heard_metad()) return false;
    if (copy_.applied() < reached_ && !trusts_its_disk()) {
        LFS_LOG(error,
                "chunk {}: this copy ends before what clients have committed",
                copy_.chunk().value);
        copy_.doubt();
    }
    return true;
}

}  // namespace lumeofs::replication
