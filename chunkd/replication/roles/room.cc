// SPDX-License-Identifier: Apache-2.0
#include "chunkd/replication/roles/room.h"

#include <algorithm>

#include "chunkd/replication/roles/primaryship.h"

namespace lumeofs::replication {
namespace {

constexpr Nanos kRoomKnown = 2 * kSecond;  // that a member said how much it has
constexpr Nanos kFullKnown = kSecond;      // that nobody has any

}  // namespace

// An old answer of a member is not believed: room may have come back, and only a new write would
// tell [20].
uint64_t Room::least() const {
    uint64_t room = own_full_ ? 0 : host_.free_bytes();
    const Nanos now = host_.loop().now();
    for (const OtherCopy& one : lead_.others()) {
        if (now - one.free_at < kRoomKnown) room = std::min(room, one.free_bytes);
    }
    return room;
}

// Overwritten and reserved bytes have their place already.
uint64_t Room::new_bytes(const ClientWrite& write) const {
    const wire::WriteChunkT& request = write.request;
    if (request.kind == wire::WriteKind::zero || least() >= request.length) return 0;
    if (!copy_.has() || request.offset >= kChunkSize ||
        request.length > kChunkSize - request.offset) {
        return request.length;
    }
    auto extents = host_.store().extents(copy_.chunk(), request.offset, request.length, true);
    if (!extents.is_ok()) return request.length;
    const uint64_t end = request.offset + request.length;
    uint64_t there = 0;
    for (const store::Extent& one : *extents) {
        const uint64_t from = std::max(one.offset, request.offset);
        const uint64_t to = std::min(one.offset + one.length, end);
        if (from < to) there += to - from;
    }
    return request.length - there;
}

void Room::find(const std::shared_ptr<ClientWrite>& write) {
    if (host_.loop().now() < full_until_) return requests_.answer(write->answer, Errc::nospc);
    if (asked_at_ == 0) ask(new_bytes(*write));
    requests_.wait(write);
}

bool Room::find_for_clone(uint64_t bytes) {
    clone_waits_ = least() < bytes;
    if (clone_waits_ && asked_at_ == 0 && host_.loop().now() >= full_until_) ask(bytes);
    return !clone_waits_;
}

void Room::ask(uint64_t needed) {
    const Nanos now = asked_at_ = host_.loop().now();
    std::vector<NodeId> full;
    if (own_full_ || host_.free_bytes() < needed) full.push_back(host_.self());
    for (const OtherCopy& one : lead_.others()) {
        if (now - one.free_at < kRoomKnown && one.free_bytes < needed) full.push_back(one.node);
    }
    host_.outbox().report(copy_.chunk(), copy_.config().epoch, std::move(full), Errc::nospc);
}

bool Room::member_refuses() const {
    return std::ranges::any_of(lead_.others(), [](const OtherCopy& one) {
        return one.failing_since != 0 && one.last_error == Errc::nospc;
    });
}

bool Room::cannot_settle() const {
    if (copy_.config().origin && (clone_waits_ || member_refuses())) return true;
    return copy_.role() == Role::recovering &&
           (copy_.trouble.why == Errc::nospc || member_refuses());
}

bool Room::none_to_settle() const { return cannot_settle() && host_.loop().now() < full_until_; }

bool Room::is_stuck() const { return member_refuses() && host_.loop().now() < full_until_; }

void Room::ask_anew() {
    asked_at_ = 0;
    own_full_ = false;
}

// No answer, or a joiner is being filled: who still has no room is reported again.
void Room::tick(Nanos now) {
    if (asked_at_ == 0 || now - asked_at_ < kReportAgain) return;
    ask_anew();
    requests_.run_waiting();
}

void Room::told_full(bool has_joiner) {
    // A primary without room to create or settle its own replica can never finish filling a joiner.
    const bool can_fill = copy_.role() != Role::recovering || copy_.trouble.why != Errc::nospc;
    if (has_joiner && can_fill) return;
    if (copy_.role() != Role::serving && !cannot_settle()) return;
    full_until_ = host_.loop().now() + kFullKnown;
    if (copy_.role() == Role::serving) {
        ask_anew();
        // A write under way to a member without room may be carried out when it has some; nobody
        // waits for that.
        if (member_refuses()) lead_.answer_under_way(Errc::nospc);
    }
    requests_.run_waiting();
}

}  // namespace lumeofs::replication
