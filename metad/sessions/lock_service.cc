// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/lock_service.h"

#include <algorithm>

#include "common/base/planted_bug.h"
#include "common/wire/codec.h"
#include "common/wire/method.h"
#include "metad/sessions/locks_in_force.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kCourtesy = kSecond;
constexpr Nanos kNoLockLeaseFor = 2 * kSecond;
// The loop must go on, whatever programs ask for [40]. The rest has its turn with the next round.
constexpr size_t kVerdictsPerRound = 64;
constexpr int64_t kCircleSteps = 200'000;  // of a round; Linux gives up on long circles, too

}  // namespace

struct LockService::Round {
    const InodeId ino;
    const LocksInForce in_force;
    std::vector<Lock> offered = {};
    size_t unhindered = 0;
    int64_t circle_steps = 0;
};

std::vector<Lock> LockService::File::offers() const {
    std::vector<Lock> locks;
    for (const Request& one : queue) {
        if (one.is_offer()) locks.push_back(one.lock);
    }
    return locks;
}

std::vector<Lock> LockService::File::in_force() const { return LocksInForce(held, offers()).all(); }

bool LockService::knows_all(InodeId ino) {
    all_attached_ = all_attached_ || std::ranges::all_of(clients_.sessions, [](const auto& one) {
                        return one.second.known;
                    });
    return all_attached_ || ino > last_inherited_ || planted_bug("metad.locks_before_attach");
}

// --- parked sessions

void LockService::expect(SessionId session) {
    if (const auto row = leader_.state.session(session)) expected_.emplace(row->lapsed, session);
}

void LockService::stop_expecting(SessionId session) {
    std::erase_if(expected_, [session](const auto& one) { return one.second == session; });
}

bool LockService::may_be_reclaimed(InodeId ino) const {
    return !expected_.empty() &&
           leader_.state.taken(ino).value_or(UINT64_MAX) <= expected_.rbegin()->first;
}

// After a failure the next tick tries again.
void LockService::record_as_taken(InodeId ino) {
    if (!being_taken_.insert(ino).second) return;
    wire::ApplyTakeT command;
    command.inodes = {ino.value};
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    leader_.propose(std::move(op), [this, ino](const Result<wire::MetaReplyT>& reply) {
        being_taken_.erase(ino);
        if (reply && files_.contains(ino) && !may_be_reclaimed(ino)) decide(ino);
    });
}

// --- what sessions say

uint64_t LockService::opened(LiveSession& session, InodeId ino) {
    if (files_.contains(ino) || !clients_.leases.only_opener(session.id, ino) || !knows_all(ino) ||
        may_be_reclaimed(ino))
        return 0;
    File& file = files_[ino];
    file.lessee = session.id;
    return file.lease = ++session.grants;
}

void LockService::attached(LiveSession& session, const wire::OpenRecordT& open) {
    const InodeId ino{open.ino};
    // Locks end with the open: without one they would stay for ever.
    if ((!open.lock_lease && !open.locks) || !clients_.leases.has_open(session.id, ino))
        return closed(session.id, ino);
    File& file = files_[ino];
    take_over(file, session.id, open.locks && open.locks->base == 0 ? *open.locks : wire::LocksT());
    if (open.lock_lease) {
        file.lessee = session.id;
        file.lease = ++session.grants;
    }
    asked_.insert(ino);
}

Errc LockService::refusal(const LiveSession& session, const wire::LocksT& said) const {
    const InodeId ino{said.ino};
    if (said.serial <= session.locks_serial) return Errc::conflict;
    if (!clients_.leases.has_open(session.id, ino)) return Errc::nolck;
    size_t count = said.held.size() + said.asked.size();
    if (said.base != 0) {
        const auto file = files_.find(ino);
        if (file == files_.end()) return Errc::conflict;
        const auto last = file->second.declared.find(session.id);
        if (last == file->second.declared.end() || last->second.serial != said.base)
            return Errc::conflict;
        count += last->second.held;
    }
    if (count <= size_t{2} * kMaxLocksPerFile) return Errc::ok;
    return said.base != 0 ? Errc::conflict : Errc::nolck;
}

wire::MetaReplyT LockService::declare(LiveSession& session, const wire::LocksT& said) {
    const InodeId ino{said.ino};
    wire::MetaReplyT reply;
    reply.errc = static_cast<uint16_t>(refusal(session, said));
    if (reply.errc != 0) return reply;
    session.locks_serial = said.serial;
    File& file = files_[ino];
    if (file.lessee == session.id && said.void_grants < file.lease) {  // they have crossed
        reply.lock_lease = file.lease;
        return reply;
    }
    take_over(file, session.id, said);
    reply.keeps_locks = file.declared.contains(session.id);
    if (reply.keeps_locks) file.declared.at(session.id).serial = said.serial;
    decide(ino, session.id);
    for (const Request& one : file.queue) {
        if (one.lock.session != session.id || !one.verdict) continue;
        reply.verdicts.emplace_back(
            one.number, row_of(one.obstacle), static_cast<uint16_t>(*one.verdict));
    }
    const bool calm = !file.queue.empty() && reply.verdicts.size() == file.queue.size() &&
                      leader_.loop.now() >= file.contended_until;
    if (calm && file.declared.size() == file.declared.count(session.id) &&
        clients_.leases.only_opener(session.id, ino) && knows_all(ino) && !may_be_reclaimed(ino)) {
        take_over(file, session.id, {});
        files_.erase(ino);
        reply.verdicts.clear();
        reply.lock_lease = opened(session, ino);
    }
    return reply;
}

// Requests that are still wanted keep their places and their verdicts.
void LockService::take_over(File& file, SessionId session, const wire::LocksT& said) {
    const Nanos now = leader_.loop.now();
    if (file.lessee == session) {
        file.lessee = {};
        file.contended_until = now + kNoLockLeaseFor;
    }
    const size_t before = file.held.size() + file.queue.size();
    if (said.closing) file.closing_until = now + kLastCloseLate;
    const auto last = file.declared.extract(session);
    const size_t of_others = file.held.size() - (last ? last.mapped().held : 0);
    if (said.base == 0) file.held.remove_session(session);
    for (const wire::LockRow& row : said.held) file.held.set(lock_of(row, session));
    if (file.held.size() > of_others) file.declared[session].held = file.held.size() - of_others;
    std::map<uint64_t, const wire::LockAsked*> fresh;
    for (const wire::LockAsked& one : said.asked) fresh[one.number()] = &one;
    std::erase_if(file.queue, [&](const Request& one) {
        return one.lock.session == session && fresh.erase(one.number) == 0;
    });
    for (const auto& [number, one] : fresh) {
        file.queue.push_back(
            {number, lock_of(one->row(), session), static_cast<LockWish>(one->wish()), now});
    }
    if ((counts_[session] += file.held.size() + file.queue.size() - before) == 0)
        counts_.erase(session);
}

size_t LockService::locks_of(SessionId session) const {
    const auto own = counts_.find(session);
    return own == counts_.end() ? 0 : own->second;
}

void LockService::closed(SessionId session, InodeId ino) {
    const auto found = files_.find(ino);
    if (found == files_.end()) return;
    File& file = found->second;
    take_over(file, session, {});
    decide(ino);
    if (!file.lessee && file.held.empty() && file.queue.empty()) files_.erase(found);
}

// --- verdicts

bool LockService::is_absent(SessionId session) const {
    const LiveSession* live = clients_.sessions.find(session);
    return clients_.leases.is_dormant(session) || (live != nullptr && live->outage.seems_dead);
}

// True if the holder is absent. The request then waits until its locks on the file are taken.
bool LockService::contests(InodeId ino, const Request& request, SessionId holder) {
    if (!is_absent(holder) || is_absent(request.lock.session)) return false;
    contested_[holder].insert(ino);
    return true;
}

void LockService::decide(InodeId ino, SessionId asker) {
    File& file = files_.at(ino);
    if (file.queue.empty()) return;
    asked_.insert(ino);
    // A session with a verdict is called until it has declared what became of it.
    const bool again = leader_.loop.now() - file.called_at >= kBeat;
    if (again) file.called_at = leader_.loop.now();
    if (file.lessee) {
        for (const Request& one : file.queue) contests(ino, one, file.lessee);
        if (again || asker) call(file.lessee, ino);
        return;
    }
    if (!knows_all(ino)) return;
    if (may_be_reclaimed(ino)) return record_as_taken(ino);
    Round round{ino, LocksInForce(file.held, file.offers())};
    std::set<SessionId> called;
    for (Request& one : file.queue) {
        const bool is_new = !one.verdict && (one.verdict = judge(file, round, one));
        if (is_new && one.is_offer()) round.offered.push_back(one.lock);
        if (is_new || (again && one.verdict)) called.insert(one.lock.session);
    }
    called.erase(asker);
    for (SessionId session : called) call(session, ino);
}

std::optional<Errc> LockService::judge(const File& file, Round& round, Request& request) {
    const Nanos now = leader_.loop.now();
    const Lock* obstacle = round.in_force.find_obstacle(request.lock);
    for (const Lock& one : round.offered) {
        if (obstacle == nullptr && one.conflicts(request.lock)) obstacle = &one;
    }
    if (obstacle == nullptr) {
        if (++round.unhindered > kVerdictsPerRound) return std::nullopt;
        const auto goes_first = [&](const Request& one) {
            return &one < &request && !one.verdict && one.lock.conflicts(request.lock);
        };
        const bool yields = waits(request.wish) && now - request.since < kCourtesy &&
                            std::ranges::any_of(file.queue, goes_first) &&
                            !round.in_force.has_owner(request.lock);
        return yields ? std::nullopt : std::optional(Errc::ok);
    }
    if (contests(round.ino, request, obstacle->session)) return std::nullopt;
    if (!waits(request.wish)) {
        if (now < std::min(file.closing_until, request.since + kLastCloseLate)) return std::nullopt;
        request.obstacle = *obstacle;
        if (obstacle->session != request.lock.session) request.obstacle.pid = 0;
        return Errc::again;
    }
    const bool look = request.wish == LockWish::wait && round.circle_steps < kCircleSteps &&
                      !std::exchange(request.looked_for_circle, true);
    return look && closes_circle(request, &round.circle_steps) ? std::optional(Errc::deadlk)
                                                               : std::nullopt;
}

// Each wait for a waiting holder is known here: a client gives up its lock lease for that.
bool LockService::closes_circle(const Request& newest, int64_t* steps) const {
    using LockOwner = std::pair<SessionId, uint64_t>;
    using Wait = std::pair<const File*, const Lock*>;
    const int64_t last_step = *steps + kCircleSteps;
    std::map<LockOwner, std::vector<Wait>> waiting;
    std::vector<Wait> reached;
    for (InodeId ino : asked_) {
        const auto file = files_.find(ino);
        if (file == files_.end()) continue;
        *steps += 4 * std::ssize(file->second.queue);
        for (const Request& one : file->second.queue) {
            if (one.verdict || one.wish != LockWish::wait) continue;
            (&one == &newest ? reached : waiting[{one.lock.session, one.lock.owner}])
                .emplace_back(&file->second, &one.lock);
        }
    }
    for (size_t next = 0; next < reached.size() && *steps < last_step; ++next) {
        const auto [file, wanted] = reached[next];
        std::vector<Lock> near = file->held.obstacles(*wanted);
        *steps += std::ssize(near) + std::ssize(file->queue);
        std::ranges::copy(file->offers(), std::back_inserter(near));
        for (const Lock& held : near) {
            if (!held.conflicts(*wanted)) continue;
            if (held.same_owner(newest.lock)) return true;
            if (const auto his = waiting.extract({held.session, held.owner}))
                reached.insert(reached.end(), his.mapped().begin(), his.mapped().end());
        }
    }
    return false;
}

void LockService::tick() {
    std::erase_if(asked_, [this](InodeId ino) {
        return !files_.contains(ino) || files_.at(ino).queue.empty();
    });
    for (InodeId ino : asked_) decide(ino);
}

void LockService::call(SessionId id, InodeId ino, wire::RecallKind kind) {
    const LiveSession* session = clients_.sessions.active(id);
    if (!session || !session->peer) return;
    wire::RecallT message;
    message.session = id.value;
    message.ino = ino.value;
    message.kind = kind;
    message.last_grant = session->grants;
    session->peer->push(static_cast<uint16_t>(Method::recall), wire::encode<wire::Recall>(message));
}

}  // namespace lumeofs::metad
