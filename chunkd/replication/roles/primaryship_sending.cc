// SPDX-License-Identifier: Apache-2.0
// How a Primaryship sends its writes to the other replicas, and handles their replies.
#include <algorithm>
#include <utility>

#include "chunkd/replication/copies/relay.h"
#include "chunkd/replication/roles/chunk_replica.h"
#include "chunkd/replication/roles/primaryship.h"
#include "common/base/log.h"
#include "common/wire/codec.h"

namespace lumeofs::replication {
namespace {

constexpr uint32_t kSentPerMember = 64;  // replicate calls on their way to one member

}  // namespace

void Primaryship::send_and_answer() {
    bool is_sealing = false;
    while (!is_sealing && may_relay()) is_sealing = !send_relayed();
    for (OtherCopy& one : others_) {
        if (one.gathered && !is_sealing) send_to(one, false);
    }
    if (filling_ && filling_->joiner) send_to(*filling_->joiner, true);
    advance();
}

// A single write is quicker when it goes to all members directly.
bool Primaryship::may_relay() {
    if (others_.size() < 2) return false;
    const uint64_t number = others_.front().next;
    if (number <= window_.committed() || number >= window_.end()) return false;
    const NamedWrite& write = window_.at(number);
    return write.data.size() >= Relay::kMinBytes && !write.of_origin &&
           std::ranges::all_of(others_, [&](const OtherCopy& one) {
               return one.gathered && one.next == number && one.failing_since == 0 &&
                      one.in_flight < kSentPerMember && host_.relay().may_use(one.node);
           });
}

bool Primaryship::send_relayed() {
    const uint64_t number = others_.front().next;
    NamedWrite& write = window_.at(number);
    if (!write.seals) {
        write.seals = host_.relay().seal(write.data, others_.size(), guarded([this] {
                                             if (!over_) send_and_answer();
                                         }));
    }
    if (!write.seals->ready) return false;
    const auto seals = std::exchange(write.seals, nullptr);  // a key is used once
    for (size_t i = 0; i < others_.size(); ++i)
        send(others_[i], write, others_[i].next++, false, Relay::route(others_, i, *seals));
    return true;
}

void Primaryship::send_to(OtherCopy& other, bool joiner) {
    if (other.failing_since != 0 && host_.loop().now() < other.retry_at) return;
    // One try at a time to a member that has just failed.
    const uint32_t limit = other.failing_since != 0 ? 1 : kSentPerMember;
    while (other.next < window_.end() && other.in_flight < limit) {
        if (window_.at(other.next).salted && (joiner || other.lacks_origin))
            return other.in_flight < 2 ? cloning_->load(other.next) : void();
        const uint64_t number = other.next++;
        send(other, window_.at(number), number, joiner);
    }
}

void Primaryship::send(OtherCopy& other,
                       const NamedWrite& write,
                       uint64_t number,
                       bool joiner,
                       wire::ReplicateT message) {
    message.config = copy_.grant();
    message.incarnation = host_.incarnation().value;
    message.name = to_wire_ptr(write.name);
    message.previous = to_wire_ptr(other.last_sent);
    message.commit_point = to_wire_ptr(copy_.commit_point());
    message.session = write.session.value;
    message.write_no = write.write_no;
    message.lowest_outstanding = write.lowest_outstanding;
    message.kind = write.kind;
    message.offset = write.offset;
    message.length = write.length;
    message.checksums = write.checksums;
    message.salted = write.salted;
    message.lost = write.lost;
    if (copy_.hints().empty_write == write.name)
        message.same_as = to_wire_ptr(copy_.hints().same_as);
    message.void_session = write.void_session.value;
    message.void_write_no = write.void_write_no;
    if (joiner) message.fill = filling_->number();
    message.may_create = !joiner && !other.facts.has && other.acked_count == 0;
    if (write.of_origin) message.origin = copy_.config().origin.value;
    const bool relayed = message.relayed_by != 0;
    const bool has_bytes = relayed || (write.of_origin && !joiner && !other.lacks_origin);
    other.last_sent = write.name;
    ++other.in_flight;
    copy_.last_write_at = host_.loop().now();
    const Sent sent{other.node, other.attempt, number, write.name, copy_.commit_point(), relayed};
    RpcDone done = guarded([this, sent](const RpcReply& reply) { replicated(sent, reply); });
    if (joiner) done = guarded_by(std::weak_ptr<Filling>(filling_), std::move(done));
    const bool is_second_try = other.failing_since != 0 && host_.relay().is_supported(other.node);
    host_.outside().call_node(other.node,
                              Method::replicate,
                              wire::encode<wire::Replicate>(message),
                              has_bytes ? Buffer() : write.data,
                              is_second_try ? kSilentPatience : kRpcTimeout,
                              std::move(done));
}

void Primaryship::replicated(const Sent& sent, const RpcReply& rpc) {
    OtherCopy* other = find(sent.node);
    if (other == nullptr) return;
    const bool current = sent.attempt == other->attempt;
    if (current) --other->in_flight;
    wire::ReplicaReplyT reply;
    const Errc errc = open_reply(rpc, &reply);
    if (reply.relays) host_.relay().note_support(sent.node);
    if (errc == Errc::ok || errc == Errc::nospc) {
        other->free_bytes = errc == Errc::ok ? reply.free_bytes : 0;
        other->free_at = host_.loop().now();
    }
    if (errc == Errc::ok) {  // also the late answer to an earlier attempt
        other->acknowledged(sent.number, sent.name);
        other->told = std::max(other->told, sent.commit_point);
        return send_and_answer();
    }
    if (!current || learn_from_peer(reply.config.get())) return;
    if (filling_ && filling_->joiner && other == &*filling_->joiner) {
        return filling_broke_off(errc);
    }
    const bool relay_failed = sent.relayed && (errc == Errc::again || errc == Errc::corrupt);  // W3
    if (relay_failed) host_.relay().suspend(sent.node);
    if (relay_failed || (errc == Errc::nodata && !std::exchange(other->lacks_origin, true))) {
        other->send_from(other->acked_count, other->acked);
        return send_and_answer();
    }
    if (errc != Errc::gap) return failed(*other, errc);
    lacks_writes(*other, from_wire(reply.applied.get()));
}

// If its last write is one that we know it to have, sending goes on from there; otherwise its
// history is not ours, and that must be settled first.
void Primaryship::lacks_writes(OtherCopy& member, const WriteName& applied) {
    const uint64_t next = applied == member.acked ? member.acked_count : window_.after(applied);
    if (next != 0 || applied == member.acked) {
        member.send_from(next, applied);
        return send_and_answer();
    }
    if (is_joining()) return failed(member, Errc::gap);  // tried again, until metad has answered
    LFS_LOG(warn,
            "chunk {}: node {} ends with a write that we did not send it",
            copy_.chunk().value,
            member.node.value);
    begin_anew();
}

}  // namespace lumeofs::replication
