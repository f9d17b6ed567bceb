// SPDX-License-Identifier: Apache-2.0
// The part of SessionService that lets a silent session resume for a day (cluster format 2).
//
//   R1  A dormant session delays nobody, and resumes with nothing that another session has had.
//
// After kSessionTimeout the session lapses. Once that fence is in force, a directive records it as
// asleep. It keeps its opens, leases and locks, and loses each lease that another session requests.
//
// It is *parked* if its process seems dead, another session requests one of its locks, or the
// leader changes. It then leaves the registry and keeps only its slots and inode numbers. On its
// return the client reclaims its files (client/coherence/leases.h). If it held a lock, the session
// ends instead, because any of its changes may depend on that lock.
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

// Phases, as the amount of the directive.
constexpr uint64_t kAwake = 0, kAsleep = 1, kWaking = 2;
constexpr Nanos kResumableFor = kDay;
constexpr uint32_t kGrowersSearched = 4'000;

}  // namespace

const DirectiveRow* SessionService::dormancy(SessionId id) const {
    return leader_.directive(Directive::dormant, NodeId{id.value});
}

bool SessionService::is_asleep(SessionId id) const {
    const DirectiveRow* row = dormancy(id);
    return row != nullptr && row->amount == kAsleep;
}

void SessionService::record_dormancy(SessionId id, uint64_t phase) {
    if (!proposed_.insert(id).second) return;
    leader_.direct(
        {.kind = Directive::dormant, .node = NodeId{id.value}, .amount = phase},
        [this, id](const Status&) { proposed_.erase(id); },
        phase == kAwake);
}

Status SessionService::why_inactive(SessionId id) const {
    return parked_.contains(id) ? Status(Errc::unavailable, "attach first")
                                : Status(Errc::no_session, "the session was ended or never opened");
}

// Takes one step with each tick.
void SessionService::on_silent(SessionId id) {
    LiveSession* session = leader_.sessions.active(id);
    if (!session || leader_.leases.is_dormant(id)) return;
    if (leader_.format() < 2 || session->evicted || (session->known && !session->outage.resumes) ||
        planted_bug("metad.silent_is_ended"))
        return end(id, "it has been silent for too long");
    if (session->lapse != Lapse::committed) return lapse(id);
    const auto row = leader_.state.session(id);
    if (!row || proposed_.contains(id) || !fence_in_force(row->fence_number)) return;
    if (!is_asleep(id)) {
        mark_incomplete(leader_, written_by(id));
        return record_dormancy(id, kAsleep);
    }
    LFS_LOG(warn, "session {} is fenced after a long silence; it can resume for a day", id.value);
    if (!session->known || session->outage.hung_up) return park(id);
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
    session.in_flight.clear();
    parked_[id] = std::move(session);
    finish_end(id);
}

void SessionService::park_inherited() {
    for (auto& [id, session] : leader_.sessions) {
        if (!session.ending && is_asleep(id)) parked_[id] = std::move(session);
    }
    for (const auto& [id, session] : parked_) leader_.sessions.remove(id);
}

void SessionService::unpark(SessionId id) {
    auto parked = parked_.extract(id);
    if (!parked) return;
    LiveSession& session = leader_.sessions.enroll(id);
    session = std::move(parked.mapped());
    session.known = true;  // it holds nothing
    session.lapse = Lapse::committed;
    session.outage = {.resumes = true, .hung_up = true, .locks_dropped = true};
}

Status SessionService::resume(LiveSession& session, const wire::AttachT& op) {
    const SessionId id = session.id;
    LiveSession::Outage& outage = session.outage;
    outage.resumes = op.resumes;
    outage.hung_up = false;
    if (!dormancy(id)) return {};
    leader_.leases.set_dormant(id, false);
    outage.locks_dropped |= !session.known;
    const bool lost_locks =
        outage.locks_dropped && op.holds_locks && !planted_bug("metad.resumes_without_locks");
    if (!op.resumes || lost_locks) {
        is_asleep(id) ? end(id, lost_locks ? "it has lost its locks" : "its client cannot resume")
                      : evict(id, [] {});
        return Status(Errc::unavailable, "the session is being ended");
    }
    if (is_asleep(id)) {
        record_dormancy(id, kWaking);
        return Status(Errc::unavailable, "the session is being resumed");
    }
    // The client gives these up when its lease time is over.
    if (outage.locks_dropped &&
        std::ranges::any_of(session.declared, &wire::OpenRecordT::lock_lease))
        return Status(Errc::unavailable, "the session's lock leases have not expired yet");
    return {};
}

void SessionService::watch_dormant() {
    for (const SessionId id : locks_.take_contested()) {
        if (leader_.leases.is_dormant(id) && leader_.sessions.active(id)) park(id);
    }
    std::vector<SessionId> obsolete;
    std::vector<std::pair<Nanos, SessionId>> asleep;
    for (const DirectiveRow& row : leader_.directives()) {
        if (row.kind != Directive::dormant) continue;
        const SessionId id{row.node.value};
        const LiveSession* session = leader_.sessions.find(id);
        if (parked_.contains(id) || leader_.leases.is_dormant(id)) {
            asleep.emplace_back(row.since, id);
        } else if (!session || (session->attached && session->lapse == Lapse::none)) {
            obsolete.push_back(id);
        }
    }
    for (const SessionId id : obsolete) record_dormancy(id, kAwake);
    if (asleep.empty()) return;
    const auto [since, oldest] = std::ranges::min(asleep);
    const bool crowded =
        asleep.size() > kMaxSessions / 4 || leader_.state.totals().sessions >= kMaxSessions;
    if (!crowded && leader_.loop.wall_now() - since < kResumableFor) return;
    unpark(oldest);
    end(oldest, crowded ? "there are too many sessions" : "it has not resumed within a day");
}

}  // namespace lumeofs::metad
