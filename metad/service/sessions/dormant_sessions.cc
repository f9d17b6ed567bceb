// SPDX-License-Identifier: Apache-2.0
// The part of SessionService that lets a silent session resume for a day (cluster format 2).
//
//   R1  A dormant session delays nobody, and resumes with nothing that another session has had.
//
// After kSessionTimeout the session lapses. Once that fence is in force, a directive records it as
// asleep. It keeps its opens, leases and locks, and loses those of each file that another session
// requests. If its connection has closed, a request for one of its locks makes it dormant as soon
// as its lease time is over.
//
// It is *parked* if its process seems dead after kSessionTimeout, or the leader changes. It then
// leaves the registry and keeps only its slots and inode numbers. On its return the client reclaims
// its files (client/coherence/leases.h), and the locks of all files that were not taken meanwhile.
//
// A file is recorded as taken before its locks pass on. An Attach that claims them is refused, so
// the client has withdrawn what they guarded (client/ops/lock_fence.h) before it can send anything.
//
// Before an Attach succeeds the directive changes to waking: a new leader then waits for the
// session, but does not trust its declaration. The directive goes when the lapse is over.
#include <algorithm>
#include <utility>

#include "common/base/log.h"
#include "common/base/planted_bug.h"
#include "metad/service/sessions/conflicts.h"
#include "metad/service/sessions/session_service.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kResumableFor = kDay;
constexpr uint32_t kGrowersSearched = 4'000;
constexpr size_t kLostLocksPerReply = 16'384;
constexpr Nanos kHurriedTick = 10 * kMillisecond;

}  // namespace

const DirectiveRow* SessionService::dormancy(SessionId id) const {
    return leader_.directive(Directive::dormant, NodeId{id.value});
}

bool SessionService::is_asleep(SessionId id) const {
    const DirectiveRow* row = dormancy(id);
    return row != nullptr &&
           (row->amount == Dormancy::kAsleep || row->amount == Dormancy::kAsleepMarked);
}

void SessionService::record_dormancy(SessionId id, uint64_t phase) {
    if (!proposed_.insert(id).second) return;
    leader_.direct(
        {.kind = Directive::dormant, .node = NodeId{id.value}, .amount = phase},
        [this, id](const Status&) { proposed_.erase(id); },
        phase == Dormancy::kAwake);
}

Status SessionService::why_inactive(SessionId id) const {
    return parked_.contains(id) ? Status(Errc::unavailable, "attach first")
                                : Status(Errc::no_session, "the session was ended or never opened");
}

void SessionService::peer_closed(const RpcPeer* peer) {
    const Nanos lease = leader_.settings.client_lease;
    for (auto& [id, session] : leader_.sessions) {
        if (session.peer.get() != peer) continue;
        session.peer.reset();
        session.outage.hung_up = silence(session.last_renewed) < lease;
        if (session.outage.hung_up && !session.ending)
            leader_.loop.after(lease - silence(session.last_renewed) + kMillisecond,
                               leader_.guarded([this] { tick(); }));
    }
}

// Takes one step with each tick.
void SessionService::on_silent(SessionId id) {
    LiveSession* session = leader_.sessions.active(id);
    if (!session) return;
    if (leader_.leases.is_dormant(id)) {
        // A mutation that is still waiting must not commit after a lock has passed on.
        if (session->outage.hung_up && session->in_flight.empty() && !proposed_.contains(id))
            park(id);
        return;
    }
    if (leader_.format() < 2 || session->evicted || (session->known && !session->outage.resumes) ||
        planted_bug("metad.silent_is_ended"))
        return end(id, "it has been silent for too long");
    if (session->lapse != Lapse::committed) return lapse(id);
    const auto row = leader_.state.session(id);
    if (!row || proposed_.contains(id) || !fence_in_force(row->fence_number)) return;
    const bool is_unknown = !session->known || session->outage.locks_unknown;
    if (!is_asleep(id)) {
        const std::vector<InodeId> written = written_by(id);
        mark_incomplete(leader_, written);
        for (const InodeId ino : written) interrupted_.emplace(SessionId{}, ino);
        return record_dormancy(id, is_unknown ? Dormancy::kAsleep : Dormancy::kAsleepMarked);
    }
    LFS_LOG(warn, "session {} does not respond and is fenced; it can resume for a day", id.value);
    if (is_unknown) return park(id);
    session->news.wanted = false;
    leader_.leases.set_dormant(id, true);
    leader_.readers.drop_session(id);
}

std::vector<InodeId> SessionService::written_by(SessionId id) const {
    std::vector<InodeId> files = leader_.leases.opened_by(id);
    std::erase_if(files, [&](InodeId ino) { return leader_.leases.held(id, ino) != Lease::write; });
    if (leader_.sessions.at(id).known) return files;
    for (const GrowerRow& grower : leader_.state.growers({}, kGrowersSearched)) {
        if (grower.session == id) files.push_back(grower.ino);
    }
    return files;
}

void SessionService::park(SessionId id) {
    // This only frees space early. The next writer, an Attach or the session's end cuts the rest.
    cut_tails(id, written_by(id), [](bool) {});
    LiveSession& session = leader_.sessions.at(id);
    // Pending requests would otherwise report that the session has ended.
    if (const auto peer = std::exchange(session.peer, nullptr)) peer->close();
    parked_[id] = std::move(session);
    finish_end(id);
}

void SessionService::park_inherited() {
    for (auto& [id, session] : leader_.sessions) {
        if (!session.ending && is_asleep(id)) parked_[id] = std::move(session);
    }
    for (const auto& [id, session] : parked_) {
        leader_.sessions.remove(id);
        locks_.expect(id);
    }
}

void SessionService::unpark(SessionId id) {
    auto parked = parked_.extract(id);
    if (!parked) return;
    LiveSession& session = leader_.sessions.enroll(id);
    session = std::move(parked.mapped());
    session.outage.was_writing |= !session.known;
    session.known = true;  // it holds nothing
    session.lapse = Lapse::committed;
    session.outage.resumes = session.outage.hung_up = session.outage.locks_unknown = true;
}

bool SessionService::has_lost_locks(const LiveSession& session, InodeId ino) const {
    if (planted_bug("metad.resumes_without_locks")) return false;
    if (session.known && !session.outage.locks_unknown)
        return session.outage.locks_taken.contains(ino);
    const auto row = leader_.state.session(session.id);
    return row && row->lapsed != 0 && leader_.state.taken(ino).value_or(UINT64_MAX) > row->lapsed;
}

Status SessionService::resume(LiveSession& session,
                              const wire::AttachT& op,
                              std::vector<uint64_t>* lost_locks) {
    const SessionId id = session.id;
    session.outage.resumes = op.resumes;
    session.outage.hung_up = session.outage.seems_dead = false;
    if (!dormancy(id)) return {};
    leader_.leases.set_dormant(id, false);
    if (!op.resumes) {
        is_asleep(id) ? end(id, "its client cannot resume") : evict(id, [] {});
        return Status(Errc::unavailable, "the session is being ended");
    }
    if (is_asleep(id)) {
        record_dormancy(id, Dormancy::kWaking);
        return Status(Errc::unavailable, "the session is being resumed");
    }
    for (const wire::OpenRecordT& open : session.declared) {
        if (!(open.locked || open.lock_lease) || !has_lost_locks(session, InodeId{open.ino}))
            continue;
        // The client gives these up when its lease time is over.
        if (open.lock_lease)
            return Status(Errc::unavailable, "the session's lock leases have not expired yet");
        if (lost_locks->size() < kLostLocksPerReply) lost_locks->push_back(open.ino);
    }
    return lost_locks->empty() ? Status() : Status(Errc::nolck, "other clients have had its locks");
}

// No Attach succeeds while the entry is under way.
void SessionService::take_locks(SessionId id, const std::set<InodeId>& inodes) {
    wire::ApplyTakeT command;
    for (const InodeId ino : inodes) {
        if (command.inodes.size() < kMaxRowsPerCommand) command.inodes.push_back(ino.value);
    }
    wire::CommandOpUnion op;
    op.Set(wire::ApplyTakeT(command));
    propose(id, std::move(op), [this, id, taken = command.inodes](bool ok) {
        LiveSession* session = leader_.sessions.active(id);
        if (!ok || !session) return;
        for (const uint64_t ino : taken) {
            LFS_LOG(warn, "the locks of inode {} are taken from session {}", ino, id.value);
            session->outage.locks_taken.insert(InodeId{ino});
            locks_.closed(id, InodeId{ino});
        }
    });
}

void SessionService::watch_locks() {
    for (auto& [id, session] : leader_.sessions) {
        LiveSession::Outage& outage = session.outage;
        outage.seems_dead = outage.hung_up && outage.resumes && leader_.format() >= 2 &&
                            silence(session.last_renewed) > leader_.settings.client_lease;
    }
    locks_.tick();
    bool hurries = false;
    for (const auto& [id, inodes] : locks_.take_contested()) {
        const LiveSession* session = leader_.sessions.active(id);
        if (!session) continue;
        if (session->outage.seems_dead && !leader_.leases.is_dormant(id)) {
            hurries |= silence(session->last_renewed) < leader_.settings.client_lease + kBeat;
            on_silent(id);
        } else if (leader_.leases.is_dormant(id) && session->in_flight.empty() &&
                   !proposed_.contains(id)) {
            take_locks(id, inodes);
        }
    }
    if (!hurries || std::exchange(ticking_soon_, true)) return;
    leader_.loop.after(kHurriedTick, leader_.guarded([this] {
        ticking_soon_ = false;
        tick();
    }));
}

Status SessionService::end_if_dormant(const SessionRow& row, const std::string& reason) {
    const SessionId id = row.id;
    if (!is_asleep(id)) return {};
    const LiveSession* session =
        parked_.contains(id) ? &parked_.at(id) : leader_.sessions.active(id);
    if (session && (!session->known || session->outage.was_writing)) {
        return Status(Errc::notempty,
                      fmt::format("{}:{} does not respond and may have unwritten changes. If it is "
                                  "gone, run `lumeofs client evict {}`",
                                  row.host,
                                  row.mount,
                                  id.value));
    }
    if (!proposed_.contains(id)) {
        unpark(id);
        end(id, reason);
    }
    return Status(Errc::unavailable, "a dormant session is being ended");
}

void SessionService::watch_dormant() {
    std::vector<SessionId> obsolete;
    std::vector<std::pair<Nanos, SessionId>> asleep;
    for (const DirectiveRow& row : leader_.directives()) {
        // Rows with a word are notes for operators (metad/admin/writer_watch.h).
        if (row.kind != Directive::dormant || !row.word.empty()) continue;
        const SessionId id{row.node.value};
        const LiveSession* session = leader_.sessions.find(id);
        if (parked_.contains(id) || leader_.leases.is_dormant(id)) {
            asleep.emplace_back(row.since, id);
        } else if (!session || (session->attached && session->lapse == Lapse::none)) {
            obsolete.push_back(id);
        }
    }
    for (const SessionId id : obsolete) record_dormancy(id, Dormancy::kAwake);
    if (asleep.empty()) return;
    const auto [since, oldest] = std::ranges::min(asleep);
    const bool crowded =
        asleep.size() > kMaxSessions / 4 || leader_.state.totals().sessions >= kMaxSessions;
    if (!crowded && leader_.loop.wall_now() - since < kResumableFor) return;
    unpark(oldest);
    end(oldest, crowded ? "there are too many sessions" : "it has not resumed within a day");
}

}  // namespace lumeofs::metad
