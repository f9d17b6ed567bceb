// SPDX-License-Identifier: Apache-2.0
#include "metad/service/leader/lease_table.h"

#include <algorithm>
#include <utility>

#include "common/base/assert.h"
#include "common/base/planted_bug.h"

namespace lumeofs::metad {

void LeaseTable::add_opener(SessionId session, InodeId ino, bool writer) {
    bool& is_writer = inodes_[ino].openers[session];
    is_writer = is_writer || writer;
    by_session_[session].insert(ino);
}

void LeaseTable::remove_opener(SessionId session, InodeId ino) {
    auto it = inodes_.find(ino);
    if (it == inodes_.end()) return;
    it->second.openers.erase(session);
    if (it->second.holder != session) {
        if (auto own = by_session_.find(session); own != by_session_.end()) own->second.erase(ino);
    }
    forget_if_idle(ino);
}

bool LeaseTable::is_open(InodeId ino) const {
    if (strangers_ != 0) return true;
    auto it = inodes_.find(ino);
    return it != inodes_.end() && !it->second.openers.empty();
}

bool LeaseTable::has_open(SessionId session, InodeId ino) const {
    auto it = inodes_.find(ino);
    return it != inodes_.end() && it->second.openers.contains(session);
}

bool LeaseTable::only_opener(SessionId session, InodeId ino) const {
    auto it = inodes_.find(ino);
    if (it == inodes_.end()) return true;
    return std::ranges::all_of(it->second.openers, [&](const auto& opener) {
        return opener.first == session || is_dormant(opener.first);
    });
}

void LeaseTable::set_dormant(SessionId session, bool dormant) {
    dormant ? void(dormant_.insert(session)) : void(dormant_.erase(session));
}

Lease LeaseTable::held(SessionId session, InodeId ino) const {
    auto it = inodes_.find(ino);
    if (it == inodes_.end() || it->second.holder != session) return Lease::none;
    return it->second.mode;
}

bool LeaseTable::written_by_other(SessionId session, InodeId ino) const {
    auto it = inodes_.find(ino);
    if (it == inodes_.end() || !it->second.holder) return stranger_may_hold(ino);
    const Inode& inode = it->second;
    return inode.holder != session && inode.mode == Lease::write &&
           !cut_off_.contains(inode.holder);
}

bool LeaseTable::grantable(SessionId session, InodeId ino) const {
    auto it = inodes_.find(ino);
    if (it == inodes_.end()) return true;
    const Inode& inode = it->second;
    return inode.blocks == 0 && (!inode.holder || inode.holder == session);
}

void LeaseTable::grant(SessionId session, InodeId ino, Lease mode) {
    LFS_ASSERT(mode != Lease::none);
    LFS_ASSERT(grantable(session, ino));  // one holder, and none while a mutation is under way
    Inode& inode = inodes_[ino];
    inode.holder = session;
    inode.mode = std::max(inode.mode, mode);
    by_session_[session].insert(ino);
}

void LeaseTable::give_back(SessionId session, InodeId ino, Nanos now) {
    auto it = inodes_.find(ino);
    if (it == inodes_.end() || it->second.holder != session) return;
    Inode& inode = it->second;
    inode.holder = SessionId{};
    inode.mode = Lease::none;
    end_recall(inode);
    if (!inode.openers.contains(session)) by_session_[session].erase(ino);
    wake(ino, now, {UINT64_MAX});
}

void LeaseTable::acknowledge(SessionId session, InodeId ino, uint64_t number, Nanos now) {
    auto it = inodes_.find(ino);
    if (it == inodes_.end() || it->second.holder != session) return;
    Inode& inode = it->second;
    if (inode.recall.number == 0 || number > inode.recall.number) return;
    inode.recall.heard = now;
    if (inode.recall.what != RecallWhat::revoke && number == inode.recall.number) end_recall(inode);
    wake(ino, now, {number});
}

void LeaseTable::obeying(SessionId session, InodeId ino, Nanos now) {
    if (planted_bug("metad.busy_is_silent")) return;
    auto it = inodes_.find(ino);
    if (it != inodes_.end() && it->second.holder == session) it->second.recall.heard = now;
}

void LeaseTable::show(SessionId session, uint64_t look, const wire::AttrT& attr, Nanos now) {
    const InodeId ino{attr.ino};
    if (held(session, ino) != Lease::write) return;
    Inode& inode = inodes_.at(ino);
    inode.recall.heard = now;
    if (inode.recall.what == RecallWhat::show && inode.recall.look <= look) end_recall(inode);
    wake(ino, now, {0, look, &attr});
}

bool LeaseTable::satisfied(const Inode& inode, const Waiter& waiter, const Obeyed& obeyed) const {
    const bool other = inode.holder && inode.holder != waiter.session;
    const bool can_commit = other && !cut_off_.contains(inode.holder);
    const auto reached = [&waiter](uint64_t number) {
        return waiter.needs != 0 && waiter.needs <= number;
    };
    switch (waiter.what) {
        case Claim::look:
            if (reached(obeyed.shown)) return true;
            break;
        case Claim::flush: break;
        case Claim::change: return !can_commit && inode.blocks == 0;
        case Claim::data: return !other && inode.blocks == 0;
    }
    return !can_commit || inode.mode != Lease::write || reached(obeyed.flushed);
}

void LeaseTable::claim(
    SessionId session, InodeId ino, Claim what, Nanos now, std::function<void()> done) {
    wait(ino, {session, what, 0, [done = std::move(done)](const wire::AttrT*) { done(); }}, now);
}

void LeaseTable::look(SessionId session, InodeId ino, Nanos now, Looked done) {
    wait(ino, {session, Claim::look, 0, std::move(done)}, now);
}

void LeaseTable::wait(InodeId ino, Waiter waiter, Nanos now) {
    if (stranger_may_hold(ino)) {
        return outside_.take(
            ino, [this, ino, waiter = std::move(waiter), now] { wait(ino, waiter, now); });
    }
    auto it = inodes_.find(ino);
    if (it == inodes_.end() || satisfied(it->second, waiter, {})) return waiter.done(nullptr);
    Inode& inode = it->second;
    if (inode.holder && inode.holder != waiter.session) {
        waiter.needs = start_recall(inode, ino, waiter.what, now);
    }
    inode.waiters.push_back(std::move(waiter));
}

// A revoke that is under way answers flush claims too, and whoever looks joins any recall; anything
// else needs a recall of its own.
uint64_t LeaseTable::start_recall(Inode& inode, InodeId ino, Claim why, Nanos now) {
    PendingRecall& recall = inode.recall;
    const bool pending = recall.number != 0;
    if (pending && recall.what == RecallWhat::revoke && why != Claim::look) return recall.number;
    const uint64_t number = ++last_number_;
    if (!pending) {
        recall = {inode.holder, ino, number, 0, RecallWhat::show, now, now, now};
        recalled_.insert(ino);
    }
    if (why == Claim::look) {
        recall.look = number;
    } else {
        recall.number = number;
        recall.what = why == Claim::flush ? RecallWhat::flush : RecallWhat::revoke;
    }
    recall.last_sent = now;
    outside_.send(recall);
    return number;
}

void LeaseTable::end_recall(Inode& inode) {
    recalled_.erase(inode.recall.ino);
    inode.recall = {};
}

// Runs the waiters that are satisfied, first come first served. A waiter's `done` may take
// the lease or block the inode: the state is looked at anew before each, and who is then
// in the way is recalled.
void LeaseTable::wake(InodeId ino, Nanos now, const Obeyed& obeyed) {
    for (;;) {
        auto it = inodes_.find(ino);
        if (it == inodes_.end()) return;
        Inode& inode = it->second;
        auto ready = std::find_if(inode.waiters.begin(), inode.waiters.end(), [&](const Waiter& w) {
            return satisfied(inode, w, obeyed);
        });
        if (ready == inode.waiters.end()) break;
        const Looked done = std::move(ready->done);
        inode.waiters.erase(ready);
        done(obeyed.attr);
    }
    auto it = inodes_.find(ino);
    if (it == inodes_.end()) return;
    Inode& inode = it->second;
    for (Waiter& waiter : inode.waiters) {  // a new holder came in between
        if (!inode.holder || inode.holder == waiter.session) continue;
        if (waiter.needs == 0 || inode.recall.number == 0) {
            waiter.needs = start_recall(inode, ino, waiter.what, now);
        }
    }
    forget_if_idle(ino);
}

void LeaseTable::block(InodeId ino) { ++inodes_[ino].blocks; }

void LeaseTable::unblock(InodeId ino, Nanos now) {
    auto it = inodes_.find(ino);
    LFS_ASSERT(it != inodes_.end() && it->second.blocks > 0);
    --it->second.blocks;
    wake(ino, now, {});
}

bool LeaseTable::blocked(InodeId ino) const {
    auto it = inodes_.find(ino);
    return it != inodes_.end() && it->second.blocks > 0;
}

void LeaseTable::cut_off(SessionId session, Nanos now) {
    cut_off_.insert(session);
    const auto own = by_session_.find(session);
    if (own == by_session_.end()) return;
    const std::set<InodeId> inodes = own->second;
    for (InodeId ino : inodes) wake(ino, now, {});
}

// A lease of this table was given rightfully: no stranger has it.
bool LeaseTable::stranger_may_hold(InodeId ino) const {
    if (strangers_ == 0) return false;
    const auto it = inodes_.find(ino);
    if (it != inodes_.end() && it->second.holder) return false;
    const std::optional<uint64_t> taken = outside_.taken(ino);
    return taken && *taken < strangers_;
}

void LeaseTable::drop_session(SessionId session, Nanos now) {
    auto own = by_session_.find(session);
    if (own != by_session_.end()) {
        const std::set<InodeId> inodes = std::move(own->second);
        by_session_.erase(own);
        for (InodeId ino : inodes) {
            auto it = inodes_.find(ino);
            if (it == inodes_.end()) continue;
            it->second.openers.erase(session);
            const bool held = it->second.holder == session;
            if (held) {
                it->second.holder = SessionId{};
                it->second.mode = Lease::none;
                end_recall(it->second);
            }
            // Of one that had it open only, nothing was asked for: the holder has still to flush.
            wake(ino, now, {held ? UINT64_MAX : 0});
            forget_if_idle(ino);
        }
    }
    by_session_.erase(session);
    cut_off_.erase(session);
    dormant_.erase(session);
}

std::vector<InodeId> LeaseTable::written(InodeId only) const {
    std::vector<InodeId> result;
    const auto [from, to] =
        only ? inodes_.equal_range(only) : std::pair(inodes_.begin(), inodes_.end());
    for (auto it = from; it != to; ++it) {
        if (it->second.mode == Lease::write) result.push_back(it->first);
    }
    return result;
}

size_t LeaseTable::inodes_of(SessionId session) const {
    const auto own = by_session_.find(session);
    return own == by_session_.end() ? 0 : own->second.size();
}

std::vector<InodeId> LeaseTable::opened_by(SessionId session) const {
    std::vector<InodeId> result;
    auto own = by_session_.find(session);
    if (own == by_session_.end()) return result;
    for (InodeId ino : own->second) {
        if (has_open(session, ino)) result.push_back(ino);
    }
    return result;
}

std::vector<PendingRecall> LeaseTable::pending() const {
    std::vector<PendingRecall> result;
    for (InodeId ino : recalled_) result.push_back(inodes_.at(ino).recall);
    std::sort(result.begin(), result.end(), [](const PendingRecall& a, const PendingRecall& b) {
        return a.started < b.started;
    });
    return result;
}

void LeaseTable::resend(Nanos now, Nanos older_than) {
    for (InodeId ino : recalled_) {
        PendingRecall& recall = inodes_.at(ino).recall;
        if (now - recall.last_sent < older_than) continue;
        recall.last_sent = now;
        outside_.send(recall);
    }
}

void LeaseTable::forget_if_idle(InodeId ino) {
    auto it = inodes_.find(ino);
    if (it == inodes_.end()) return;
    const Inode& inode = it->second;
    if (inode.openers.empty() && !inode.holder && inode.blocks == 0 && inode.waiters.empty()) {
        inodes_.erase(it);
    }
}

}  // namespace lumeofs::metad
