// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/state/lease_table.h"

#include <algorithm>
#include <utility>

#include "common/base/assert.h"
#include "common/base/file_time.h"
#include "common/base/planted_bug.h"

namespace lumeofs::metad {

void merge_shown(const wire::AttrT& shown, wire::AttrT* attr) {
    attr->size = std::max(attr->size, shown.size);
    attr->allocated = std::max(attr->allocated, shown.allocated);
    if (attr->mtime == 0 || FileTime(attr->mtime) < FileTime(shown.mtime))
        attr->mtime = shown.mtime;
    attr->ctime_ns = std::max(attr->ctime_ns, shown.ctime_ns);
}

void LeaseTable::add_opener(SessionId session, InodeId ino, bool writer) {
    make_ordinary(session, ino);
    inodes_[ino].openers.try_emplace(session);
    if (writer) set_use(session, ino, FileUse::write, true);
    by_session_[session].insert(ino);
}

void LeaseTable::set_use(SessionId session, InodeId ino, FileUse use, bool uses) {
    if (!has_open(session, ino)) return;
    make_ordinary(session, ino);
    uint8_t& bits = inodes_.at(ino).openers.at(session);
    const auto bit = static_cast<uint8_t>(use);
    bits = static_cast<uint8_t>(uses ? bits | bit : bits & ~bit);
}

std::vector<SessionId> LeaseTable::users(InodeId ino, FileUse use) const {
    std::vector<SessionId> found;
    const auto it = inodes_.find(ino);
    if (it == inodes_.end()) return found;
    for (const auto& [session, bits] : it->second.openers) {
        if ((bits & static_cast<uint8_t>(use)) != 0) found.push_back(session);
    }
    return found;
}

void LeaseTable::remove_opener(SessionId session, InodeId ino) {
    auto it = inodes_.find(ino);
    if (it == inodes_.end()) return;
    make_ordinary(session, ino);
    it->second.openers.erase(session);
    if (!it->second.holders.contains(session)) {
        if (auto own = by_session_.find(session); own != by_session_.end()) own->second.erase(ino);
    }
    forget_if_idle(ino);
}

void LeaseTable::set_absent_opener(SessionId session, InodeId ino, bool is_opener) {
    const std::pair open(ino, session);
    is_opener ? void(absent_openers_.insert(open)) : void(absent_openers_.erase(open));
}

std::vector<SessionId> LeaseTable::absent_openers_of(InodeId ino) const {
    std::vector<SessionId> found;
    auto it = absent_openers_.lower_bound(std::pair(ino, SessionId{}));
    for (; it != absent_openers_.end() && it->first == ino; ++it) found.push_back(it->second);
    return found;
}

bool LeaseTable::is_open(InodeId ino) const {
    if (strangers_ != 0 || !absent_openers_of(ino).empty()) return true;
    auto it = inodes_.find(ino);
    return it != inodes_.end() && !it->second.openers.empty();
}

std::vector<SessionId> LeaseTable::openers_of(InodeId ino) const {
    std::vector<SessionId> found;
    const auto it = inodes_.find(ino);
    if (it == inodes_.end()) return found;
    for (const auto& [session, writes] : it->second.openers) found.push_back(session);
    return found;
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

LeaseTable::Holder* LeaseTable::find_holder(SessionId session, InodeId ino) {
    if (held_or_yielded(session, ino) == Lease::none) return nullptr;
    return &inodes_.at(ino).holders.at(session);
}

Lease LeaseTable::held(SessionId session, InodeId ino) const {
    const Lease mode = held_or_yielded(session, ino);
    return mode == Lease::none || inodes_.at(ino).holders.at(session).has_yielded ? Lease::none
                                                                                  : mode;
}

bool LeaseTable::is_yielded(InodeId ino) const {
    return written_.contains(ino) && inodes_.at(ino).holders.begin()->second.has_yielded;
}

SessionId LeaseTable::writer(InodeId ino) const {
    return written_.contains(ino) ? inodes_.at(ino).holders.begin()->first : SessionId{};
}

Lease LeaseTable::held_or_yielded(SessionId session, InodeId ino) const {
    auto it = inodes_.find(ino);
    if (it == inodes_.end() || !it->second.holders.contains(session)) return Lease::none;
    return it->second.mode;
}

ChunkSpan LeaseTable::span(SessionId session, InodeId ino) const {
    return inodes_.at(ino).holders.at(session).span;
}

bool LeaseTable::has_waiters(InodeId ino) const {
    const auto it = inodes_.find(ino);
    return it != inodes_.end() && !it->second.waiters.empty();
}

bool LeaseTable::is_split(InodeId ino) const {
    const auto it = inodes_.find(ino);
    return it != inodes_.end() && !it->second.holders.empty() &&
           !it->second.holders.begin()->second.span.whole();
}

bool LeaseTable::written_by_other(SessionId session, InodeId ino) const {
    if (stranger_may_hold(ino)) return true;
    auto it = inodes_.find(ino);
    return it != inodes_.end() && !obstacles(it->second, {session, Claim::flush, {}}, 1).empty();
}

bool LeaseTable::grantable(SessionId session, InodeId ino, Lease mode, ChunkSpan span) const {
    auto it = inodes_.find(ino);
    if (it == inodes_.end()) return true;
    const Waiter wish = mode == Lease::read
                            ? Waiter{session, Claim::share, {}}
                            : Waiter{session, Claim::data, {}, [span] { return span; }};
    return it->second.blocks == 0 && obstacles(it->second, wish, 1).empty();
}

void LeaseTable::grant(SessionId session, InodeId ino, Lease mode, ChunkSpan span) {
    LFS_ASSERT(mode != Lease::none);
    LFS_ASSERT(grantable(session, ino, mode, span));
    if (mode == Lease::read) span = {};
    Inode& inode = inodes_[ino];
    const auto [holder, added] = inode.holders.try_emplace(session, Holder{span});
    holder->second.span = holder->second.span.hull(span);
    holder->second.has_yielded = false;
    if (added) ++count_;
    inode.mode = std::max(inode.mode, mode);
    if (mode == Lease::write) written_.insert(ino);
    make_ordinary(session, ino);
    by_session_[session].insert(ino);
}

void LeaseTable::set_inherited(SessionId session, InodeId ino, uint64_t mtime) {
    find_holder(session, ino)->inherited_mtime = mtime;
}

bool LeaseTable::is_author(SessionId session, const wire::AttrT& file) const {
    const InodeId ino{file.ino};
    return held(session, ino) == Lease::write &&
           inodes_.at(ino).holders.at(session).inherited_mtime != file.mtime;
}

ChunkSpan LeaseTable::widened(SessionId session,
                              InodeId ino,
                              ChunkSpan span,
                              uint32_t limit) const {
    const auto stop_before = [&](SessionId other, ChunkSpan taken) {
        if (other != session && taken.first > span.last) limit = std::min(limit, taken.first - 1);
    };
    if (const auto it = inodes_.find(ino); it != inodes_.end()) {
        for (const auto& [other, holder] : it->second.holders) stop_before(other, holder.span);
        for (const Waiter& one : it->second.waiters)
            stop_before(one.session, span_of(it->second, one));
    }
    return {span.first, std::max(span.last, limit)};
}

bool LeaseTable::permits(SessionId session, InodeId ino, const wire::MutationOpUnion& op) const {
    if (held(session, ino) != Lease::write) return false;
    const ChunkSpan own = span(session, ino);
    if (own.whole()) return true;
    if (const auto* commit = op.AsCommitWrite()) return commit->partial_lease;
    const auto* allocate = op.AsAllocate();
    return allocate != nullptr && allocate->partial_lease && allocate->first >= own.first &&
           uint64_t{allocate->first} + allocate->count <= uint64_t{own.last} + 1;
}

bool LeaseTable::may_skip_claim(SessionId session,
                                InodeId ino,
                                const wire::MutationOpUnion& op) const {
    if (held(session, ino) == Lease::none) return false;
    if (permits(session, ino, op) || planted_bug("metad.holder_skips_recall")) return true;
    return inodes_.at(ino).holders.size() == 1 && !stranger_may_hold(ino);
}

void LeaseTable::give_back(SessionId session, InodeId ino, Nanos now) {
    Holder* holder = find_holder(session, ino);
    if (holder == nullptr) return;
    make_ordinary(session, ino);
    end_recall(*holder);
    Inode& inode = inodes_.at(ino);
    inode.holders.erase(session);
    --count_;
    if (inode.holders.empty()) {
        inode.mode = Lease::none;
        written_.erase(ino);
    }
    if (!inode.openers.contains(session)) by_session_[session].erase(ino);
    // Every claim still has a reader to wait for. Looking at all claims for each reader would take
    // quadratic time.
    const auto is_awaited = [this](const auto& other) {
        return other.second.recall.what == RecallWhat::revoke && !cut_off_.contains(other.first);
    };
    if (inode.mode == Lease::read && inode.holders.size() >= 2 &&
        std::all_of(inode.holders.begin(), std::next(inode.holders.begin(), 2), is_awaited))
        return;
    responded(session, ino, UINT64_MAX, nullptr, now);
}

bool LeaseTable::prepare_yield(SessionId session, InodeId ino, uint64_t number) {
    Holder* holder = find_holder(session, ino);
    if (holder == nullptr || !holder->span.whole()) return false;
    holder->yields_to = number;
    return true;
}

bool LeaseTable::yield(SessionId session, InodeId ino, Nanos now) {
    Holder* holder = find_holder(session, ino);
    if (holder == nullptr || !holder->span.whole()) return give_back(session, ino, now), false;
    make_ordinary(session, ino);
    const uint64_t number = std::exchange(holder->yields_to, std::nullopt).value_or(0);
    holder->has_yielded = true;
    if (holder->recall.may_yield && holder->recall.number <= number) end_recall(*holder);
    for (Waiter& waiter : inodes_.at(ino).waiters) {
        if (waiter.allows_yield && waiter.last_recall < number) waiter.yielded.insert(session);
    }
    responded(session, ino, number, nullptr, now);
    return true;
}

void LeaseTable::release(SessionId session, InodeId ino, Nanos now) {
    const Holder* holder = find_holder(session, ino);
    holder != nullptr && holder->yields_to ? void(yield(session, ino, now))
                                           : give_back(session, ino, now);
}

void LeaseTable::acknowledge(SessionId session, InodeId ino, uint64_t number, Nanos now) {
    Holder* holder = find_holder(session, ino);
    if (holder == nullptr) return;
    PendingRecall& recall = holder->recall;
    if (recall.number == 0 || number > recall.number) return;
    recall.heard = now;
    if (recall.what != RecallWhat::revoke && number == recall.number) end_recall(*holder);
    responded(session, ino, number, nullptr, now);
}

void LeaseTable::obeying(SessionId session, InodeId ino, Nanos now) {
    if (planted_bug("metad.busy_is_silent")) return;
    if (Holder* holder = find_holder(session, ino)) holder->recall.heard = now;
}

void LeaseTable::show(SessionId session, uint64_t look, const wire::AttrT& attr, Nanos now) {
    const InodeId ino{attr.ino};
    if (held(session, ino) != Lease::write) return;
    Holder& holder = *find_holder(session, ino);
    if (holder.recall.what == RecallWhat::show) holder.recall.heard = now;
    if (holder.recall.what == RecallWhat::show && holder.recall.look <= look) end_recall(holder);
    responded(session, ino, look, &attr, now);
}

void LeaseTable::block(InodeId ino) { ++inodes_[ino].blocks; }

void LeaseTable::unblock(InodeId ino, Nanos now) {
    auto it = inodes_.find(ino);
    LFS_ASSERT(it != inodes_.end() && it->second.blocks > 0);
    --it->second.blocks;
    wake(ino, now);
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
    for (InodeId ino : inodes) responded(session, ino, UINT64_MAX, nullptr, now);
}

// A lease of this table was given rightfully: no stranger has the same chunks.
bool LeaseTable::stranger_may_hold(InodeId ino) const {
    if (strangers_ == 0) return false;
    const auto it = inodes_.find(ino);
    if (it != inodes_.end() && !it->second.holders.empty() && !is_split(ino)) return false;
    const std::optional<uint64_t> taken = outside_.taken(ino);
    return taken && *taken < strangers_;
}

void LeaseTable::drop_session(SessionId session, Nanos now) {
    abandon_passive(session);
    auto own = by_session_.find(session);
    if (own != by_session_.end()) {
        const std::set<InodeId> inodes = std::move(own->second);
        by_session_.erase(own);
        for (InodeId ino : inodes) {
            auto it = inodes_.find(ino);
            if (it == inodes_.end()) continue;
            it->second.openers.erase(session);
            give_back(session, ino, now);
            forget_if_idle(ino);
        }
    }
    by_session_.erase(session);
    cut_off_.erase(session);
    dormant_.erase(session);
}

void LeaseTable::make_passive(SessionId session, InodeId ino) {
    std::set<InodeId>& ordinary = by_session_[session];
    if (ordinary.size() <= kOrdinaryOpensMin || held(session, ino) != Lease::read ||
        !has_open(session, ino) || inodes_.at(ino).openers.at(session) != 0 || has_waiters(ino) ||
        recalled_.contains({ino, session}))
        return;
    passive_[session].insert(ordinary.extract(ino));
}

void LeaseTable::make_ordinary(SessionId session, InodeId ino) {
    const auto own = passive_.find(session);
    if ((own != passive_.end() && own->second.erase(ino) > 0) || take_abandoned(session, ino))
        by_session_[session].insert(ino);
}

bool LeaseTable::is_ordinary(SessionId session, InodeId ino) const {
    const auto own = by_session_.find(session);
    return own != by_session_.end() && own->second.contains(ino);
}

void LeaseTable::abandon_passive(SessionId session) {
    abandoned_.insert(passive_.extract(session));
}

bool LeaseTable::take_abandoned(SessionId session, InodeId ino) {
    const auto [from, to] = abandoned_.equal_range(session);
    return std::any_of(from, to, [ino](auto& files) { return files.second.erase(ino) > 0; });
}

void LeaseTable::close_abandoned(InodeId ino) {
    if (abandoned_.empty()) return;
    for (const SessionId session : openers_of(ino)) {
        if (take_abandoned(session, ino)) close_passive(session, ino);
    }
}

void LeaseTable::sweep_abandoned() {
    for (size_t i = 0; i < kOpensPerSweep && !abandoned_.empty(); ++i) {
        auto& [session, files] = *abandoned_.begin();
        if (!files.empty()) close_passive(session, files.extract(files.begin()).value());
        if (files.empty()) abandoned_.erase(abandoned_.begin());
    }
}

// Nobody waits for it, so there is nobody to wake.
void LeaseTable::close_passive(SessionId session, InodeId ino) {
    Inode& inode = inodes_.at(ino);
    inode.openers.erase(session);
    count_ -= inode.holders.erase(session);
    if (inode.holders.empty()) inode.mode = Lease::none;
    forget_if_idle(ino);
}

std::vector<InodeId> LeaseTable::written(InodeId only) const {
    const auto [from, to] =
        only ? written_.equal_range(only) : std::pair(written_.begin(), written_.end());
    return {from, to};
}

std::set<SessionId> LeaseTable::writers() const {
    std::set<SessionId> found;
    for (const InodeId ino : written_) {
        for (const auto& [session, holder] : inodes_.at(ino).holders) found.insert(session);
    }
    return found;
}

size_t LeaseTable::inodes_of(SessionId session) const {
    const auto count_in = [session](const auto& sets) {
        const auto own = sets.find(session);
        return own == sets.end() ? size_t{0} : own->second.size();
    };
    return count_in(by_session_) + count_in(passive_);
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
    for (const auto& [ino, session] : recalled_)
        result.push_back(inodes_.at(ino).holders.at(session).recall);
    std::sort(result.begin(), result.end(), [](const PendingRecall& a, const PendingRecall& b) {
        return a.started < b.started;
    });
    return result;
}

void LeaseTable::resend(Nanos now, Nanos older_than) {
    for (const auto& [ino, session] : recalled_) {
        PendingRecall& recall = find_holder(session, ino)->recall;
        if (now - recall.last_sent < older_than) continue;
        recall.last_sent = now;
        outside_.send(recall);
    }
}

void LeaseTable::forget_if_idle(InodeId ino) {
    auto it = inodes_.find(ino);
    if (it == inodes_.end()) return;
    const Inode& inode = it->second;
    if (inode.openers.empty() && inode.holders.empty() && inode.blocks == 0 &&
        inode.waiters.empty()) {
        inodes_.erase(it);
    }
}

}  // namespace lumeofs::metad
