// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/session_fencing.h"

#include <algorithm>
#include <utility>

#include "common/base/log.h"
#include "common/base/planted_bug.h"
#include "metad/sessions/conflicts.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kStoodStill = kSecond;  // between two ticks
constexpr uint32_t kGrowersSearched = 4'000;

}  // namespace

bool SessionFencing::data_settled(InodeId ino) const {
    const auto taken = taken_.find(ino);
    return clients_.chunkds.fence_in_force(recovery_.strangers_fence()) &&
           (taken == taken_.end() || clients_.chunkds.fence_in_force(taken->second));
}

bool SessionFencing::all_known() const {
    return !clients_.leases.expects_strangers() &&
           clients_.chunkds.fence_in_force(recovery_.strangers_fence()) && taken_.empty();
}

void SessionFencing::when_data_settled(InodeId ino, std::function<void()> go) {
    if (data_settled(ino)) {
        go();
    } else {
        data_waiting_.emplace_back(ino, std::move(go));
    }
}

void SessionFencing::settle_data() {
    std::erase_if(taken_, [this](const auto& entry) {
        return clients_.chunkds.fence_in_force(entry.second);
    });
    for (auto& [ino, go] : std::exchange(data_waiting_, {})) when_data_settled(ino, std::move(go));
}

// A refusal may come from inside the call: the next tick tries again.
void SessionFencing::propose(SessionId about,
                             wire::CommandOpUnion op,
                             std::function<void(bool ok)> done) {
    proposed_.insert(about);
    leader_.propose(std::move(op),
                    [this, about, done = std::move(done)](const Result<wire::MetaReplyT>& reply) {
                        proposed_.erase(about);
                        done(reply.is_ok());
                    });
}

void SessionFencing::propose(SessionId about, const RecordChange& change) {
    if (!proposed_.insert(about).second) return;
    leader_.propose(change, [this, about](const Status&) { proposed_.erase(about); });
}

// Requires: its lease time is over, or it has closed: it shows nobody anything any more.
void SessionFencing::end(SessionId id, const std::string& reason) {
    LiveSession* session = clients_.sessions.active(id);
    if (!session) return;
    LFS_LOG(warn, "session {} is fenced: {}", id.value, reason);
    session->ending = true;
    mark_interrupted(id);
    wire::ApplyEndSessionT command;
    command.session = id.value;
    command.reason = reason;
    command.fence_only = true;
    command.files_unknown = has_unknown_files(clients_, id);
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    propose(id, std::move(op), [this, id](bool ok) {
        if (!ok) return;
        clients_.chunkds.call_all();
        clients_.readers.drop_session(id);
        clients_.leases.cut_off(id, leader_.loop.now());
        recovery_.watch_strangers();
        on_fenced_();
    });
}

// Of a session whose lease time is over, and that is not connected or does not obey: others go on
// without it, and it may come back. The successor of a crashed client asks for it.
void SessionFencing::lapse(SessionId id, std::string_view cause) {
    if (proposed_.contains(id)) return;
    LFS_LOG(warn, "session {} lapses: {}", id.value, cause);
    clients_.sessions.at(id).lapse = Lapse::wanted;
    clients_.sessions.at(id).attached = false;
    // In an empty volume, which may become a mirror, pending names are under the root's lease.
    clients_.sessions.at(id).outage.was_writing |=
        !written_by(id).empty() || clients_.leases.held(id, kRootInode) == Lease::write;
    wire::ApplyLapseT command;
    command.session = id.value;
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    propose(id, std::move(op), [this, id](bool ok) {
        LiveSession* session = clients_.sessions.active(id);
        if (!ok || !session) return;
        session->lapse = Lapse::committed;
        // Now, or it attaches first and keeps what it does not give.
        std::vector<InodeId> kept;
        for (const PendingRecall& recall : clients_.leases.pending()) {
            if (recall.session == id && disobeyed(recall)) kept.push_back(recall.ino);
        }
        take(id, std::move(kept));
        clients_.chunkds.call_all();
        recovery_.check();
    });
}

void SessionFencing::come_back(SessionId id) {
    if (proposed_.contains(id)) return;
    wire::ApplyLapseT command;
    command.session = id.value;
    command.over = true;
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    propose(id, std::move(op), [this, id](bool ok) {
        LiveSession* session = clients_.sessions.active(id);
        if (!ok || !session) return;
        session->lapse = Lapse::none;
    });
}

// The silence that this leader could have heard.
Nanos SessionFencing::silence(Nanos last_heard) const {
    return leader_.loop.now() - std::max(last_heard, listens_since_);
}

// Its holder has neither given the inode nor said that it is at it.
bool SessionFencing::disobeyed(const PendingRecall& recall) const {
    const bool writes = recall.what != RecallWhat::drop &&
                        clients_.leases.held_or_yielded(recall.session, recall.ino) == Lease::write;
    const bool patient = writes && !planted_bug("metad.busy_is_silent");
    return silence(recall.heard) > (patient ? kSessionTimeout : kRecallLimit);
}

void SessionFencing::enforce_recalls() {
    const Nanos now = leader_.loop.now();
    // A leader that stood still has heard nobody meanwhile: their time begins anew [32].
    if (now - std::exchange(last_tick_, now) > kStoodStill) listens_since_ = now;
    clients_.leases.resend(now, kSecond);
    clients_.readers.resend(now, kSecond);
    press(now);
}

// Recalls that were not obeyed yet, by what the table in session_fencing.h says.
void SessionFencing::press(Nanos now) {
    for (auto& [id, session] : clients_.sessions) session.overdue = false;
    std::map<SessionId, std::vector<InodeId>> taken;
    std::vector<PendingRecall> recalls = clients_.leases.pending();
    for (const PendingRecall& recall : clients_.readers.pending()) recalls.push_back(recall);
    for (const PendingRecall& recall : recalls) {
        LiveSession* session = clients_.sessions.active(recall.session);
        if (!session) continue;
        const bool writes =
            recall.what != RecallWhat::drop &&
            clients_.leases.held_or_yielded(recall.session, recall.ino) == Lease::write;
        const bool late = disobeyed(recall);
        session->overdue = session->overdue || late;
        if (silence(session->last_renewed) <= leader_.settings.client_lease) continue;
        if (!writes) {
            session->attached = false;
            clients_.readers.drop_session(recall.session);
            if (recall.what != RecallWhat::drop) {
                clients_.leases.give_back(recall.session, recall.ino, now);
            }
        } else if (session->lapse == Lapse::committed) {
            taken[recall.session].push_back(recall.ino);
        } else if (late || !session->peer) {
            lapse(recall.session);
        }
    }
    for (auto& [id, inodes] : taken) take(id, std::move(inodes));
}

// A program that walks through the files of a dead session must not wait a tick for each.
void SessionFencing::press_soon() {
    if (std::exchange(pressing_soon_, true)) return;
    leader_.loop.post(leader_.guarded([this] {
        pressing_soon_ = false;
        const Nanos now = leader_.loop.now();
        if (now - last_tick_ <= kStoodStill) press(now);
    }));
}

// Inodes of a session that has lapsed. Its data may land until its fence is in force.
void SessionFencing::take(SessionId id, std::vector<InodeId> inodes) {
    if (inodes.empty() || proposed_.contains(id)) return;
    if (inodes.size() > kMaxRowsPerCommand) inodes.resize(kMaxRowsPerCommand);
    mark_incomplete(leader_, inodes);
    wire::ApplyTakeT command;
    for (InodeId ino : inodes) command.inodes.push_back(ino.value);
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    propose(id, std::move(op), [this, id, inodes = std::move(inodes)](bool ok) {
        const auto row = leader_.state.session(id);
        if (!ok || !row) return;
        for (InodeId ino : inodes) {
            interrupted_.emplace(SessionId{}, ino);
            LFS_LOG(warn,
                    "inode {} is taken from session {}, which does not respond",
                    ino.to_string(),
                    id.value);
            taken_[ino] = row->fence_number;
            clients_.leases.give_back(id, ino, leader_.loop.now());
        }
        press_soon();
    });
}

void SessionFencing::go_on_ending(SessionId id) {
    if (proposed_.contains(id)) return;
    const auto row = leader_.state.session(id);
    if (!row) return finish_end(id);
    if (row->state != SessionState::fenced) {  // a clean close in doubt, or the fence was lost
        clients_.sessions.at(id).ending = false;
        return end(id, "its end was not confirmed");
    }
    if (!clients_.chunkds.fence_in_force(row->fence_number)) return;
    wire::ApplyEndSessionT command;
    command.session = id.value;
    command.reason = "fenced";
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    propose(id, std::move(op), [this, id](bool ok) {
        if (ok) finish_end(id);
    });
}

void SessionFencing::mark_interrupted(SessionId id) {
    const SessionId awaited = clients_.sessions.at(id).ending ? id : SessionId{};
    const std::vector<InodeId> written = written_by(id);
    mark_incomplete(leader_, written);
    for (const InodeId ino : written) interrupted_.emplace(awaited, ino);
}

std::set<InodeId> SessionFencing::take_interrupted() {
    std::set<InodeId> files;
    std::erase_if(interrupted_, [&](const auto& one) {
        if (clients_.sessions.contains(one.first)) return false;
        files.insert(one.second);
        return true;
    });
    return files;
}

void SessionFencing::unregister(SessionId id, bool may_return) {
    clients_.sessions.remove(id);
    may_return ? locks_.expect(id) : locks_.stop_expecting(id);
    for (InodeId ino : clients_.leases.opened_by(id)) locks_.closed(id, ino);
    clients_.leases.drop_session(id, leader_.loop.now());
    clients_.readers.drop_session(id);
    recovery_.watch_strangers();
    recovery_.check();
}

std::vector<InodeId> SessionFencing::written_by(SessionId id) const {
    std::vector<InodeId> files = clients_.leases.opened_by(id);
    std::erase_if(files, [&](InodeId ino) {
        return clients_.leases.held_or_yielded(id, ino) != Lease::write;
    });
    if (clients_.sessions.at(id).known) return files;
    for (const GrowerRow& grower : leader_.state.growers({}, kGrowersSearched)) {
        if (grower.session == id) files.push_back(grower.ino);
    }
    return files;
}

// Bytes that the session has written beyond the sizes of files that it lost must never be seen, nor
// grow into the file when it writes there again [7 uncommitted growth shows].
void SessionFencing::cut_tails(SessionId id,
                               const std::vector<InodeId>& lost,
                               std::function<void(bool ok)> done) {
    auto tails = [this, id, lost] {
        std::vector<uint64_t> found;
        for (InodeId ino : lost) {
            const auto grower = leader_.state.grower(ino);
            if (grower && grower->session == id) found.push_back(ino.value);
        }
        return found;
    };
    wire::ApplyCutTailsT command;
    command.session = id.value;
    command.inodes = tails();
    if (command.inodes.empty()) return done(true);
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    leader_.propose(std::move(op),
                    [tails, done = std::move(done)](const Result<wire::MetaReplyT>&) {
                        done(tails().empty());
                    });
}

}  // namespace lumeofs::metad
