// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/state/read_leases.h"

#include <algorithm>
#include <utility>

#include "common/base/assert.h"
#include "common/base/planted_bug.h"
#include "common/wire/permission_lease.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kOfOneSession = 1 << 20;
constexpr Nanos kContendedFor = 2 * kSecond;
constexpr size_t kSweptAtOnce = 8192;
constexpr Nanos kUsefulLeaseMin = 100 * kMillisecond;
constexpr uint32_t kRefusalsMax = 1024;

}  // namespace

bool ReadLeases::Demand::earns_lease(SessionId session, Nanos now) {
    if (++refusals[session] <= refusals_needed) return false;
    if (granted_at == 0) granted_at = now;
    return true;
}

// A lease that ends at once has only delayed the change, so the next one takes more requests.
void ReadLeases::Demand::on_change(Nanos now) {
    refusals.clear();
    if (granted_at == 0) return;
    const bool was_useful = now - std::exchange(granted_at, 0) >= kUsefulLeaseMin;
    refusals_needed = was_useful ? kRefusalsMin : std::min(4 * refusals_needed, kRefusalsMax);
}

bool ReadLeases::grant(SessionId session, InodeId ino, Nanos now) {
    const auto it = inodes_.find(ino);
    if (it != inodes_.end() && it->second.blocks > 0) return false;
    if (has(session, ino)) {
        if (it->second.readers.at(session).number != 0) return false;
    } else {
        const size_t held = by_session_[session].size();
        if (held >= limit(session)) return false;
        const bool is_contended = it != inodes_.end() && now < it->second.contended_until;
        if (is_contended && !demand_[ino].earns_lease(session, now)) return false;
    }
    add(session, ino);
    sweep(1);
    return true;
}

void ReadLeases::add(SessionId session, InodeId ino) {
    if (!by_session_[session].insert_or_assign(ino, last_grant_(session) + 1).second) return;
    ++count_;
    inodes_[ino].readers.try_emplace(session);
}

size_t ReadLeases::limit(SessionId session) const {
    const auto own = by_session_.find(session);
    if (count_ < most_ || own == by_session_.end()) return kOfOneSession;
    return std::min(kOfOneSession, std::max(own->second.size(), most_ / by_session_.size()));
}

bool ReadLeases::grant_or_wait(SessionId session, InodeId ino, std::function<void()> again) {
    Inode& inode = inodes_[ino];
    if (!inode.waiters.empty()) {
        inode.next.push_back(std::move(again));
        return false;
    }
    give(session, ino, 0);
    return true;
}

void ReadLeases::give(SessionId session, InodeId ino, Nanos now) {
    add(session, ino);
    const Inode& inode = inodes_.at(ino);
    const auto is_other = [session](const Waiter& waiter) { return waiter.session != session; };
    if (std::ranges::any_of(inode.waiters, is_other)) recall(session, ino, now);
}

void ReadLeases::give_back(SessionId session, InodeId ino) {
    if (!has(session, ino)) return;
    by_session_[session].erase(ino);
    --count_;
    drop(session, ino);
}

std::vector<uint64_t> ReadLeases::take_returned(SessionId session,
                                                const std::vector<uint64_t>& inodes,
                                                uint64_t last_grant) {
    std::vector<uint64_t> kept;
    for (uint64_t number : inodes) {
        const InodeId ino{number};
        // A recalled lease ends with its acknowledgement.
        if (!has(session, ino) || recalled_.contains({ino, session})) continue;
        by_session_[session][ino] > last_grant ? kept.push_back(number) : give_back(session, ino);
    }
    return kept;
}

void ReadLeases::forget(InodeId ino) {
    const auto it = inodes_.find(ino);
    if (it == inodes_.end()) return;
    const auto readers = it->second.readers;
    for (const auto& [reader, pending] : readers) give_back(reader, ino);
}

void ReadLeases::keep_only(SessionId session, const std::set<InodeId>& inodes, Nanos now) {
    Held before = std::exchange(by_session_[session], {});
    for (InodeId ino : inodes) give(session, ino, now);
    abandon(session, std::move(before));
}

// Others can wait only for leases that are recalled.
void ReadLeases::abandon(SessionId session, Held leases) {
    count_ -= leases.size();
    if (!leases.empty()) abandoned_.emplace_back(session, std::move(leases));
    std::vector<InodeId> awaited;
    for (const auto& [ino, reader] : recalled_) {
        if (reader == session && !has(session, ino)) awaited.push_back(ino);
    }
    for (InodeId ino : awaited) {
        inodes_.at(ino).readers.erase(session);
        recalled_.erase({ino, session});
    }
    for (InodeId ino : awaited) {
        wake(ino);
        forget_if_idle(ino);
    }
}

void ReadLeases::sweep(size_t most) {
    for (; most > 0 && !abandoned_.empty(); --most) {
        auto& [session, leases] = abandoned_.front();
        const InodeId ino = leases.extract(leases.begin()).key();
        if (const auto it = inodes_.find(ino); it != inodes_.end() && !has(session, ino)) {
            it->second.readers.erase(session);
            forget_if_idle(ino);
        }
        if (leases.empty()) abandoned_.pop_front();
    }
}

bool ReadLeases::is_calm(SessionId session, InodeId ino, Nanos now) const {
    const auto it = inodes_.find(ino);
    return it == inodes_.end() ||
           (it->second.blocks == 0 &&
            (now >= it->second.contended_until || it->second.changed_by == session) &&
            !others_have(session, ino));
}

bool ReadLeases::has(SessionId session, InodeId ino) const {
    const auto own = by_session_.find(session);
    return own != by_session_.end() && own->second.contains(ino);
}

bool ReadLeases::others_have(SessionId session, InodeId ino) const {
    auto it = inodes_.find(ino);
    return it != inodes_.end() && std::ranges::any_of(it->second.readers, [&](const auto& reader) {
               return reader.first != session && has(reader.first, ino);
           });
}

void ReadLeases::block(InodeId ino) { ++inodes_[ino].blocks; }

void ReadLeases::unblock(InodeId ino) {
    auto it = inodes_.find(ino);
    LFS_ASSERT(it != inodes_.end() && it->second.blocks > 0);
    --it->second.blocks;
    forget_if_idle(ino);
}

void ReadLeases::recall_others(SessionId session,
                               InodeId ino,
                               Nanos now,
                               std::function<void()> done) {
    auto it = inodes_.find(ino);
    LFS_ASSERT(it != inodes_.end() && it->second.blocks > 0);
    if (planted_bug("ns.no_read_recall")) return done();
    Inode& inode = it->second;
    if (const auto demand = demand_.find(ino); demand != demand_.end())
        demand->second.on_change(now);
    // It stays contended while sessions take turns at changing it.
    if (std::exchange(inode.changed_by, session) != session && now < inode.contended_until)
        inode.contended_until = now + kContendedFor;
    if (!others_have(session, ino)) return done();
    if (inode.contended_until == 0) contended_.push_back(ino);
    inode.contended_until = now + kContendedFor;
    inode.waiters.push_back({session, std::move(done)});
    for (const auto& [reader, pending] : inode.readers) {
        if (reader != session) recall(reader, ino, now);
    }
}

void ReadLeases::recall(SessionId session, InodeId ino, Nanos now) {
    if (!has(session, ino)) return;
    PendingRecall& pending = inodes_.at(ino).readers.at(session);
    if (pending.number != 0) return;
    pending = {session, ino, ++last_number_, 0, RecallWhat::drop, now, now, now};
    recalled_.insert({ino, session});
    send_(pending);
}

void ReadLeases::recall_all_but(SessionId session, InodeId ino, Nanos now) {
    if (const InodeId permissions = wire::permission_lease_of(ino); permissions != ino)
        recall_all_but(session, permissions, now);
    const auto found = inodes_.find(ino);
    if (found == inodes_.end()) return;
    for (const auto& [reader, pending] : found->second.readers) {
        if (reader != session) recall(reader, ino, now);
    }
}

void ReadLeases::acknowledge(SessionId session, InodeId ino, uint64_t number) {
    auto it = inodes_.find(ino);
    if (it == inodes_.end()) return;
    auto reader = it->second.readers.find(session);
    if (reader == it->second.readers.end() || number == 0 || reader->second.number != number) {
        return;
    }
    give_back(session, ino);
}

void ReadLeases::drop(SessionId session, InodeId ino) {
    auto it = inodes_.find(ino);
    LFS_ASSERT(it != inodes_.end());
    it->second.readers.erase(session);
    recalled_.erase({ino, session});
    wake(ino);
    forget_if_idle(ino);
}

void ReadLeases::drop_session(SessionId session) {
    if (auto own = by_session_.extract(session)) abandon(session, std::move(own.mapped()));
}

// A waiter's `done` may do anything to the table: it is looked at anew before each.
void ReadLeases::wake(InodeId ino) {
    for (;;) {
        auto it = inodes_.find(ino);
        if (it == inodes_.end()) return;
        std::vector<Waiter>& waiters = it->second.waiters;
        if (waiters.empty()) {
            for (const auto& again : std::exchange(it->second.next, {})) again();
            return;
        }
        auto ready = std::find_if(waiters.begin(), waiters.end(), [&](const Waiter& waiter) {
            return !others_have(waiter.session, ino);
        });
        if (ready == waiters.end()) return;
        std::function<void()> done = std::move(ready->done);
        waiters.erase(ready);
        done();
    }
}

std::vector<PendingRecall> ReadLeases::pending() const {
    std::vector<PendingRecall> result;
    for (const auto& [ino, session] : recalled_) {
        result.push_back(inodes_.at(ino).readers.at(session));
    }
    std::sort(result.begin(), result.end(), [](const PendingRecall& a, const PendingRecall& b) {
        return a.started < b.started;
    });
    return result;
}

void ReadLeases::resend(Nanos now, Nanos older_than) {
    forget_old_contention(now);
    sweep(kSweptAtOnce);
    for (const auto& [ino, session] : recalled_) {
        PendingRecall& recall = inodes_.at(ino).readers.at(session);
        if (now - recall.last_sent < older_than) continue;
        recall.last_sent = now;
        send_(recall);
    }
}

void ReadLeases::forget_old_contention(Nanos now) {
    for (size_t left = contended_.size(); left > 0; --left) {
        const InodeId ino = contended_.front();
        contended_.pop_front();
        auto it = inodes_.find(ino);
        LFS_ASSERT(it != inodes_.end() && it->second.contended_until != 0);
        if (now < it->second.contended_until) {
            contended_.push_back(ino);
            continue;
        }
        it->second.contended_until = 0;
        demand_.erase(ino);
        forget_if_idle(ino);
    }
}

void ReadLeases::forget_if_idle(InodeId ino) {
    auto it = inodes_.find(ino);
    if (it == inodes_.end()) return;
    const Inode& inode = it->second;
    if (inode.readers.empty() && inode.blocks == 0 && inode.waiters.empty() && inode.next.empty() &&
        inode.contended_until == 0) {
        inodes_.erase(it);
    }
}

}  // namespace lumeofs::metad
