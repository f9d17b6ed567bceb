// SPDX-License-Identifier: Apache-2.0
// The part of LeaseTable that queues claims, and recalls the holders that are in their way.
#include <algorithm>
#include <utility>

#include "common/base/assert.h"
#include "common/base/planted_bug.h"
#include "metad/sessions/state/lease_table.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kChunkClaimPatience = kSecond;

}  // namespace

// The session has flushed, or has `shown` its attributes, in response to recalls up to `number`.
void LeaseTable::responded(
    SessionId session, InodeId ino, uint64_t number, const wire::AttrT* shown, Nanos now) {
    const auto it = inodes_.find(ino);
    if (it == inodes_.end()) return;
    for (Waiter& waiter : it->second.waiters) {
        const auto awaited = waiter.awaited.find(session);
        if (awaited == waiter.awaited.end()) continue;
        if (awaited->second > number || (shown != nullptr && waiter.what != Claim::look)) {
            if (find_holder(session, ino)->recall.number == 0)
                awaited->second = start_recall(session, ino, waiter, now);
            continue;
        }
        waiter.awaited.erase(awaited);
        if (planted_bug("metad.first_writer_answers")) waiter.awaited.clear();
        if (shown == nullptr) continue;
        if (span(session, ino).whole() && shown->mode != 0) {
            waiter.shown = *shown;
        } else {
            merge_shown(*shown, waiter.shown ? &*waiter.shown : &waiter.shown.emplace());
        }
    }
    wake(ino, now);
}

ChunkSpan LeaseTable::span_of(const Inode& inode, const Waiter& waiter) {
    if (!waiter.needed) return {};
    const auto own = inode.holders.find(waiter.session);
    return own == inode.holders.end() ? waiter.needed() : waiter.needed().hull(own->second.span);
}

// Up to `most` of the holders that conflict with the claim.
std::vector<SessionId> LeaseTable::obstacles(const Inode& inode,
                                             const Waiter& waiter,
                                             size_t most) const {
    std::vector<SessionId> found;
    const bool minds_readers =
        waiter.what == Claim::change ||
        (waiter.what == Claim::data && !planted_bug("metad.writer_ignores_readers"));
    if (inode.mode != Lease::write && !minds_readers) return found;
    const bool minds_fenced = waiter.what == Claim::data || waiter.what == Claim::share;
    const ChunkSpan wanted = span_of(inode, waiter);
    for (const auto& [session, holder] : inode.holders) {
        if (session == waiter.session || !holder.span.overlaps(wanted)) continue;
        if (holder.has_yielded && waiter.yielded.contains(session)) continue;
        if (minds_fenced || !cut_off_.contains(session)) found.push_back(session);
        if (found.size() == most) break;
    }
    return found;
}

bool LeaseTable::satisfied(const Inode& inode, const Waiter& waiter) const {
    if (!waiter.revokes()) return waiter.awaited.empty();
    if (inode.blocks > 0 || !obstacles(inode, waiter, 1).empty()) return false;
    if (inode.holders.contains(waiter.session)) return !has_yielded_to_earlier(inode, waiter);
    // A stream of new holders must not starve an earlier claim.
    const ChunkSpan wanted = span_of(inode, waiter);
    const bool reads = waiter.what == Claim::share || waiter.what == Claim::pages;
    if (!reads && wanted.whole()) return true;
    for (const Waiter& earlier : inode.waiters) {
        if (&earlier == &waiter) break;
        if (earlier.revokes() && span_of(inode, earlier).overlaps(wanted)) return false;
    }
    return true;
}

// A reader does not count: it may be queued behind a writer that waits for this session.
bool LeaseTable::has_yielded_to_earlier(const Inode& inode, const Waiter& waiter) {
    for (const Waiter& earlier : inode.waiters) {
        if (&earlier == &waiter) break;
        if (earlier.what != Claim::share && earlier.yielded.contains(waiter.session))
            return inode.holders.at(waiter.session).has_yielded;
    }
    return false;
}

void LeaseTable::claim(SessionId session,
                       InodeId ino,
                       Claim what,
                       Nanos now,
                       std::function<void()> done,
                       Yield yield) {
    Waiter waiter{session, what, [done = std::move(done)](const wire::AttrT*) { done(); }};
    waiter.allows_yield = yield == Yield::allowed;
    waiter.last_recall = last_number_;
    wait(ino, std::move(waiter), now);
}

void LeaseTable::claim_chunks(
    SessionId session, InodeId ino, Needed needed, Nanos now, std::function<void()> done) {
    const Looked go = [done = std::move(done)](const wire::AttrT*) { done(); };
    wait(ino, {session, Claim::data, go, std::move(needed)}, now);
}

void LeaseTable::look(SessionId session, InodeId ino, Nanos now, Looked done) {
    wait(ino, {session, Claim::look, std::move(done)}, now);
}

void LeaseTable::wait(InodeId ino, Waiter waiter, Nanos now) {
    close_abandoned(ino);
    if (stranger_may_hold(ino)) {
        return outside_.take(
            ino, [this, ino, waiter = std::move(waiter), now] { wait(ino, waiter, now); });
    }
    auto it = inodes_.find(ino);
    if (it == inodes_.end()) return waiter.done(nullptr);
    Inode& inode = it->second;
    if (!waiter.revokes()) {
        for (const SessionId writer : obstacles(inode, waiter, SIZE_MAX))
            waiter.awaited[writer] = start_recall(writer, ino, waiter, now);
    }
    if (satisfied(inode, waiter)) return waiter.done(nullptr);
    if (inode.waiters.empty()) {
        for (const auto& [session, holder] : inode.holders) make_ordinary(session, ino);
    }
    if (waiter.revokes()) revoke_obstacles(ino, waiter, now);
    inode.waiters.push_back(std::move(waiter));
}

// Does nothing while the first one is being revoked, so that each response costs constant time.
void LeaseTable::revoke_obstacles(InodeId ino, const Waiter& waiter, Nanos now) {
    const Inode& inode = inodes_.at(ino);
    const std::vector<SessionId> first = obstacles(inode, waiter, 1);
    if (first.empty()) return;
    const PendingRecall& recall = inode.holders.at(first.front()).recall;
    if (recall.what == RecallWhat::revoke && (!recall.may_yield || waiter.allows_yield)) return;
    for (const SessionId holder : obstacles(inode, waiter, SIZE_MAX))
        start_recall(holder, ino, waiter, now);
}

// A revoke that is under way answers flush claims too, and whoever looks joins any recall; anything
// else needs a recall of its own. A holder that yields may have written its pages back before the
// claim was made, so it is recalled again afterwards.
uint64_t LeaseTable::start_recall(SessionId session, InodeId ino, const Waiter& why, Nanos now) {
    PendingRecall& recall = find_holder(session, ino)->recall;
    const bool pending = recall.number != 0;
    if (pending && recall.what == RecallWhat::revoke && why.what != Claim::look) {
        if (!recall.may_yield) return recall.number;
        if (why.what == Claim::flush || why.allows_yield) return last_number_ + 1;
    }
    const uint64_t number = ++last_number_;
    if (!pending) {
        recall = {session, ino, number, 0, RecallWhat::show, now, now, now};
        recalled_.insert({ino, session});
    }
    if (why.what == Claim::look) {
        recall.look = number;
    } else {
        recall.number = number;
        recall.what = why.what == Claim::flush ? RecallWhat::flush : RecallWhat::revoke;
        recall.may_yield = why.allows_yield;
    }
    recall.last_sent = now;
    outside_.send(recall);
    return number;
}

void LeaseTable::end_recall(Holder& holder) {
    recalled_.erase({holder.recall.ino, holder.recall.session});
    holder.recall = {};
}

// Runs the waiters that are satisfied, first come first served. A waiter's `done` may take
// the lease or block the inode: the state is looked at anew before each, and who is then
// in the way is recalled.
void LeaseTable::wake(InodeId ino, Nanos now) {
    for (;;) {
        auto it = inodes_.find(ino);
        if (it == inodes_.end()) return;
        Inode& inode = it->second;
        auto ready = std::find_if(inode.waiters.begin(), inode.waiters.end(), [&](const Waiter& w) {
            return satisfied(inode, w);
        });
        if (ready == inode.waiters.end()) break;
        const Waiter waiter = std::move(*ready);
        inode.waiters.erase(ready);
        waiter.done(waiter.shown ? &*waiter.shown : nullptr);
    }
    Inode& inode = inodes_.at(ino);
    for (Waiter& waiter : inode.waiters) {
        // Overlapping commits of other chunks could keep the inode blocked for ever.
        if (inode.blocks == 0 || !obstacles(inode, waiter, 1).empty())
            waiter.blocked_since = 0;
        else if (waiter.blocked_since == 0)
            waiter.blocked_since = now;
        else if (now - waiter.blocked_since > kChunkClaimPatience)
            waiter.needed = nullptr;
        if (waiter.revokes()) revoke_obstacles(ino, waiter, now);
    }
    forget_if_idle(ino);
}

}  // namespace lumeofs::metad
