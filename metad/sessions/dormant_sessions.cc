// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/dormant_sessions.h"

#include <algorithm>
#include <utility>

#include "common/base/log.h"
#include "common/rpc/keepalive.h"
#include "common/wire/command_session.h"
#include "common/wire/gateway_session.h"
#include "metad/namespace/records/write_fence.h"
#include "metad/sessions/conflicts.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kResumableFor = kDay;
constexpr size_t kLostLocksPerReply = 16'384;
constexpr Nanos kNoConnectionTimeout = 20 * kSecond;
static_assert(kNoConnectionTimeout + 10 * kSecond <= kSendStall);
constexpr Nanos kHurriedTick = 10 * kMillisecond;

}  // namespace

std::optional<record::DormantSession> DormantSessions::find(SessionId id) const {
    return record::DormantSession::load(leader_.records(), id);
}

bool DormantSessions::is_asleep(SessionId id) const {
    const auto dormant = find(id);
    return dormant && dormant->is_asleep();
}

void DormantSessions::record_dormancy(SessionId id, Phase phase) {
    fencing_.propose(id, record::DormantSession{id, phase}.save());
}

void DormantSessions::tick() {
    watch_locks();
    watch_dormant();
}

Status DormantSessions::why_inactive(SessionId id) const {
    return parked_.contains(id) ? Status(Errc::unavailable, "attach first")
                                : Status(Errc::no_session, "the session was ended or never opened");
}

void DormantSessions::peer_closed(const RpcPeer* peer) {
    const Nanos lease = leader_.settings.client_lease;
    for (auto& [id, session] : clients_.sessions) {
        if (session.peer.get() != peer) continue;
        session.peer.reset();
        // A leader that stalled counts silence anew, but its kernel may have ended the connection.
        session.outage.hung_up = fencing_.silence(session.last_renewed) < lease &&
                                 leader_.loop.now() - session.last_renewed < kNoConnectionTimeout &&
                                 !clients_.leases.is_dormant(id);
        if (session.outage.hung_up && !session.ending)
            leader_.loop.after(lease - fencing_.silence(session.last_renewed) + kMillisecond,
                               leader_.guarded(hooks_.tick_sessions));
    }
}

// Takes one step with each tick.
void DormantSessions::on_silent(SessionId id) {
    LiveSession* session = clients_.sessions.active(id);
    if (!session) return;
    if (clients_.leases.is_dormant(id)) {
        // A mutation that is still waiting must not commit after a lock has passed on.
        if (session->in_flight.empty() && !fencing_.is_proposing(id) &&
            hooks_.has_forfeited(*session))
            park(id);
        return;
    }
    const auto row = leader_.state.session(id);
    if (session->evicted || (row && wire::is_disposable_session(row->mount)) ||
        (session->known && !session->outage.resumes))
        return fencing_.end(id, "it has been silent for too long");
    if (session->lapse != Lapse::committed) return fencing_.lapse(id);
    if (!row || fencing_.is_proposing(id) || !clients_.chunkds.fence_in_force(row->fence_number))
        return;
    const bool is_unknown = !session->known || session->outage.locks_unknown;
    if (!is_asleep(id)) {
        fencing_.mark_interrupted(id);
        const bool is_suspect =
            is_unknown && !record::StopConfirmation::exists(leader_.records(), id);
        return record_dormancy(id, is_suspect ? Phase::asleep : Phase::asleep_marked);
    }
    // Each refused attach unparks a session, which then returns here.
    if (!session->outage.locks_unknown)
        LFS_LOG(
            warn, "session {} does not respond and is fenced; it can resume for a day", id.value);
    if (is_unknown) return park(id);
    session->news.wanted = false;
    clients_.leases.set_dormant(id, true);
    clients_.readers.drop_session(id);
}

void DormantSessions::park(SessionId id) {
    // This only frees space early. The next writer, an Attach or the session's end cuts the rest.
    fencing_.cut_tails(id, fencing_.written_by(id), [](bool) {});
    LiveSession& session = clients_.sessions.at(id);
    // Pending requests would otherwise report that the session has ended.
    if (const auto peer = std::exchange(session.peer, nullptr)) peer->close();
    parked_[id] = std::move(session);
    fencing_.finish_parking(id);
}

void DormantSessions::park_inherited() {
    for (auto& [id, session] : clients_.sessions) {
        if (!session.ending && is_asleep(id)) parked_[id] = std::move(session);
    }
    for (const auto& [id, session] : parked_) {
        clients_.sessions.remove(id);
        locks_.expect(id);
    }
}

void DormantSessions::unpark(SessionId id) {
    auto parked = parked_.extract(id);
    if (!parked) return;
    LiveSession& session = clients_.sessions.enroll(id);
    session = std::move(parked.mapped());
    session.outage.was_writing |= !session.known;
    session.known = true;  // it holds nothing
    session.lapse = Lapse::committed;
    session.outage.resumes = session.outage.hung_up = session.outage.locks_unknown = true;
}

bool DormantSessions::has_lost_locks(const LiveSession& session, InodeId ino) const {
    if (session.known && !session.outage.locks_unknown)
        return session.outage.locks_taken.contains(ino);
    const auto row = leader_.state.session(session.id);
    return row && row->lapsed != 0 && leader_.state.taken(ino).value_or(UINT64_MAX) > row->lapsed;
}

Status DormantSessions::resume(LiveSession& session, std::vector<uint64_t>* lost_locks) {
    const SessionId id = session.id;
    session.outage.resumes = true;
    session.outage.hung_up = session.outage.seems_dead = false;
    if (!find(id)) return {};
    clients_.leases.set_dormant(id, false);
    if (is_asleep(id)) {
        record_dormancy(id, Phase::waking);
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
void DormantSessions::take_locks(SessionId id, const std::set<InodeId>& inodes) {
    wire::ApplyTakeT command;
    for (const InodeId ino : inodes) {
        if (command.inodes.size() < kMaxRowsPerCommand) command.inodes.push_back(ino.value);
    }
    wire::CommandOpUnion op;
    op.Set(wire::ApplyTakeT(command));
    fencing_.propose(id, std::move(op), [this, id, taken = command.inodes](bool ok) {
        LiveSession* session = clients_.sessions.active(id);
        if (!ok || !session) return;
        for (const uint64_t ino : taken) {
            LFS_LOG(warn, "the locks of inode {} are taken from session {}", ino, id.value);
            session->outage.locks_taken.insert(InodeId{ino});
            locks_.closed(id, InodeId{ino});
        }
    });
}

void DormantSessions::watch_locks() {
    for (auto& [id, session] : clients_.sessions) {
        LiveSession::Outage& outage = session.outage;
        outage.seems_dead = outage.hung_up && outage.resumes &&
                            fencing_.silence(session.last_renewed) > leader_.settings.client_lease;
    }
    locks_.tick();
    bool hurries = false;
    for (const auto& [id, inodes] : locks_.take_contested()) {
        const LiveSession* session = clients_.sessions.active(id);
        if (!session) continue;
        if (session->outage.seems_dead && !clients_.leases.is_dormant(id)) {
            hurries |=
                fencing_.silence(session->last_renewed) < leader_.settings.client_lease + kBeat;
            on_silent(id);
        } else if (clients_.leases.is_dormant(id) && session->in_flight.empty() &&
                   !fencing_.is_proposing(id)) {
            take_locks(id, inodes);
        }
    }
    if (!hurries || std::exchange(ticking_soon_, true)) return;
    leader_.loop.after(kHurriedTick, leader_.guarded([this] {
        ticking_soon_ = false;
        hooks_.tick_sessions();
    }));
}

Status DormantSessions::end_if_dormant(const SessionRow& row, const std::string& reason) {
    const SessionId id = row.id;
    if (!is_asleep(id)) return {};
    const LiveSession* session =
        parked_.contains(id) ? &parked_.at(id) : clients_.sessions.active(id);
    if (session && (!session->known || session->outage.was_writing) &&
        row.mount != wire::kCommandClient &&
        !record::StopConfirmation::exists(leader_.records(), id)) {
        return Status(Errc::notempty,
                      fmt::format("{}:{} does not respond and may have unwritten changes. If it is "
                                  "gone, run `lumeofs client evict {}`",
                                  row.host,
                                  row.mount,
                                  id.value));
    }
    if (!fencing_.is_proposing(id)) {
        unpark(id);
        fencing_.end(id, reason);
    }
    return Status(Errc::unavailable, "a dormant session is being ended");
}

void DormantSessions::watch_dormant() {
    std::vector<SessionId> obsolete;
    std::vector<std::pair<Nanos, SessionId>> asleep;
    for (const auto& dormant : record::DormantSession::load_all(leader_.records())) {
        const SessionId id = dormant.session;
        const LiveSession* session = clients_.sessions.find(id);
        if (parked_.contains(id) || clients_.leases.is_dormant(id)) {
            asleep.emplace_back(dormant.since + dormant.clock_steps, id);
        } else if (!session || (session->attached && session->lapse == Lapse::none)) {
            obsolete.push_back(id);
        }
    }
    for (const SessionId id : obsolete) record_dormancy(id, Phase::awake);
    if (asleep.empty()) return;
    const auto [since, oldest] = std::ranges::min(asleep);
    const bool crowded =
        asleep.size() > kMaxSessions / 4 || leader_.state.totals().sessions >= kMaxSessions;
    if (!crowded && leader_.recorded_time() - since < kResumableFor) return;
    unpark(oldest);
    fencing_.end(oldest,
                 crowded ? "there are too many sessions" : "it has not resumed within a day");
}

}  // namespace lumeofs::metad
