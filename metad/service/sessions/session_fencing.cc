// SPDX-License-Identifier: Apache-2.0
// SessionService's other half: sessions that do not answer, their ends, and how a new leader gets
// to know those that were there before it.
#include <algorithm>
#include <utility>

#include "common/base/log.h"
#include "common/base/planted_bug.h"
#include "metad/service/sessions/conflicts.h"
#include "metad/service/sessions/session_service.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kStoodStill = kSecond;  // between two ticks

}  // namespace

void SessionService::when_recovered(std::function<void()> go) {
    if (!recovering_) {
        go();
    } else {
        waiting_.push_back(std::move(go));
    }
}

bool SessionService::data_settled(InodeId ino) const {
    const auto taken = taken_.find(ino);
    return fence_in_force(strangers_fence_) &&
           (taken == taken_.end() || fence_in_force(taken->second));
}

bool SessionService::all_known() const {
    return !leader_.leases.expects_strangers() && fence_in_force(strangers_fence_) &&
           taken_.empty();
}

void SessionService::when_data_settled(InodeId ino, std::function<void()> go) {
    if (data_settled(ino)) {
        go();
    } else {
        data_waiting_.emplace_back(ino, std::move(go));
    }
}

void SessionService::settle_data() {
    std::erase_if(taken_, [this](const auto& entry) { return fence_in_force(entry.second); });
    for (auto& [ino, go] : std::exchange(data_waiting_, {})) when_data_settled(ino, std::move(go));
}

void SessionService::check_recovered() {
    if (!recovering_) return;
    uint64_t fence = 0;
    for (const auto& [id, session] : leader_.sessions) {
        if (session.known) continue;
        const auto row = leader_.state.session(id);
        const bool fenced = !row || row->state == SessionState::fenced;
        if (!fenced && session.lapse != Lapse::committed) return;
        if (row) fence = std::max(fence, row->fence_number);
    }
    if (planted_bug("chunkd.fence_waits_for_members") && !fence_in_force(fence)) return;
    recovering_ = false;
    strangers_fence_ = fence;
    watch_strangers();
    LFS_LOG(info,
            "leading term {}: {} sessions have attached or lapsed after {} ms",
            leader_.term.value,
            leader_.sessions.size(),
            (leader_.loop.now() - leader_.since) / kMillisecond);
    while (!waiting_.empty()) {
        auto go = std::move(waiting_.front());
        waiting_.pop_front();
        go();
    }
}

void SessionService::watch_strangers() {
    if (recovering_) return;
    uint64_t lapsed = 0;
    for (const auto& [id, session] : leader_.sessions) {
        if (session.known || session.ending) continue;
        if (const auto row = leader_.state.session(id)) lapsed = std::max(lapsed, row->lapsed);
    }
    leader_.leases.expect_strangers(lapsed);
}

// Every chunkd that may still serve refuses what was fenced up to this number.
bool SessionService::fence_in_force(uint64_t number) const {
    if (number == 0) return true;
    for (const auto& [id, node] : leader_.nodes) {
        if (node.acked_fence < number && leader_.nodes.may_serve(id)) return false;
    }
    return true;
}

// A refusal may come from inside the call: the next tick tries again.
void SessionService::propose(SessionId about,
                             wire::CommandOpUnion op,
                             std::function<void(bool ok)> done) {
    proposed_.insert(about);
    leader_.propose(std::move(op),
                    [this, about, done = std::move(done)](const Result<wire::MetaReplyT>& reply) {
                        proposed_.erase(about);
                        done(reply.is_ok());
                    });
}

// Requires: its lease time is over, or it has closed: it shows nobody anything any more.
void SessionService::end(SessionId id, const std::string& reason) {
    LiveSession* session = leader_.sessions.active(id);
    if (!session) return;
    LFS_LOG(warn, "session {} is fenced: {}", id.value, reason);
    session->ending = true;
    const std::vector<InodeId> written = written_by(id);
    mark_incomplete(leader_, written);
    for (const InodeId ino : written) interrupted_.emplace(id, ino);
    wire::ApplyEndSessionT command;
    command.session = id.value;
    command.reason = reason;
    command.fence_only = true;
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    propose(id, std::move(op), [this, id](bool ok) {
        if (!ok) return;
        leader_.call_all();
        leader_.readers.drop_session(id);
        leader_.leases.cut_off(id, leader_.loop.now());
        watch_strangers();
        tick();
    });
}

void SessionService::evict(SessionId id, std::function<void()> fenced) {
    const auto row = leader_.state.session(id);
    if (!row || row->state != SessionState::live) return fenced();
    unpark(id);
    if (LiveSession* session = leader_.sessions.active(id)) {
        session->evicted = true;
        if (leader_.loop.now() - session->last_renewed > leader_.settings.client_lease) {
            end(id, "evicted by an administrator");
        }
    }
    leader_.loop.after(kBeat / 4, leader_.guarded([this, id, fenced] { evict(id, fenced); }));
}

// Of a session whose lease time is over, and that is not connected or does not obey: others go on
// without it, and it may come back.
void SessionService::lapse(SessionId id) {
    if (proposed_.contains(id)) return;
    LFS_LOG(warn, "session {} is not there: others go on without it", id.value);
    leader_.sessions.at(id).lapse = Lapse::wanted;
    leader_.sessions.at(id).attached = false;
    leader_.sessions.at(id).outage.was_writing |= !written_by(id).empty();
    wire::ApplyLapseT command;
    command.session = id.value;
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    propose(id, std::move(op), [this, id](bool ok) {
        LiveSession* session = leader_.sessions.active(id);
        if (!ok || !session) return;
        session->lapse = Lapse::committed;
        // Now, or it attaches first and keeps what it does not give.
        std::vector<InodeId> kept;
        for (const PendingRecall& recall : leader_.leases.pending()) {
            if (recall.session == id && disobeyed(recall)) kept.push_back(recall.ino);
        }
        take(id, std::move(kept));
        leader_.call_all();
        check_recovered();
    });
}

void SessionService::come_back(SessionId id) {
    if (proposed_.contains(id)) return;
    wire::ApplyLapseT command;
    command.session = id.value;
    command.over = true;
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    propose(id, std::move(op), [this, id](bool ok) {
        LiveSession* session = leader_.sessions.active(id);
        if (!ok || !session) return;
        session->lapse = Lapse::none;
    });
}

// The silence that this leader could have heard.
Nanos SessionService::silence(Nanos last_heard) const {
    return leader_.loop.now() - std::max(last_heard, listens_since_);
}

// Its holder has neither given the inode nor said that it is at it.
bool SessionService::disobeyed(const PendingRecall& recall) const {
    const bool writes = recall.what != RecallWhat::drop &&
                        leader_.leases.held(recall.session, recall.ino) == Lease::write;
    const bool patient = writes && !planted_bug("metad.busy_is_silent");
    return silence(recall.heard) > (patient ? kSessionTimeout : kRecallLimit);
}

// Recalls that were not obeyed yet, by what the table in session_service.h says.
void SessionService::press(Nanos now) {
    for (auto& [id, session] : leader_.sessions) session.overdue = false;
    std::map<SessionId, std::vector<InodeId>> taken;
    std::vector<PendingRecall> recalls = leader_.leases.pending();
    for (const PendingRecall& recall : leader_.readers.pending()) recalls.push_back(recall);
    for (const PendingRecall& recall : recalls) {
        LiveSession* session = leader_.sessions.active(recall.session);
        if (!session) continue;
        const bool writes = recall.what != RecallWhat::drop &&
                            leader_.leases.held(recall.session, recall.ino) == Lease::write;
        const bool late = disobeyed(recall);
        session->overdue = session->overdue || late;
        if (silence(session->last_renewed) <= leader_.settings.client_lease) continue;
        if (!writes) {
            session->attached = false;
            leader_.readers.drop_session(recall.session);
            if (recall.what != RecallWhat::drop) {
                leader_.leases.give_back(recall.session, recall.ino, now);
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
void SessionService::press_soon() {
    if (std::exchange(pressing_soon_, true)) return;
    leader_.loop.post(leader_.guarded([this] {
        pressing_soon_ = false;
        const Nanos now = leader_.loop.now();
        if (now - last_tick_ <= kStoodStill) press(now);
    }));
}

// Inodes of a session that has lapsed. Its data may land until its fence is in force.
void SessionService::take(SessionId id, std::vector<InodeId> inodes) {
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
            leader_.leases.give_back(id, ino, leader_.loop.now());
        }
        press_soon();
    });
}

void SessionService::tick() {
    const Nanos now = leader_.loop.now();
    // A leader that stood still has heard nobody meanwhile: their time begins anew [32].
    if (now - std::exchange(last_tick_, now) > kStoodStill) listens_since_ = now;
    leader_.leases.resend(now, kSecond);
    leader_.readers.resend(now, kSecond);
    press(now);
    std::vector<SessionId> silent, absent, ending, revoked;
    for (const auto& [id, session] : leader_.sessions) {
        const Nanos silent_for = silence(session.last_renewed);
        if (session.ending) {
            ending.push_back(id);
        } else if (!session.evicted && leader_.passes.has_ended(session.credential)) {
            revoked.push_back(id);
        } else if (silent_for > kSessionTimeout) {
            silent.push_back(id);
        } else if (session.lapse == Lapse::wanted ||
                   (recovering_ && !session.known && session.lapse != Lapse::committed &&
                    silent_for > leader_.settings.client_lease)) {
            absent.push_back(id);
        }
    }
    for (SessionId id : revoked) evict(id, [] {});
    for (SessionId id : memory_.count(leader_, locks_)) evict(id, [] {});
    for (SessionId id : silent) on_silent(id);
    for (SessionId id : absent) {
        if (planted_bug("metad.absent_is_ended"))
            end(id, "it has not attached");
        else
            lapse(id);
    }
    for (SessionId id : ending) go_on_ending(id);
    settle_data();
    watch_locks();
    watch_dormant();
}

void SessionService::go_on_ending(SessionId id) {
    if (proposed_.contains(id)) return;
    const auto row = leader_.state.session(id);
    if (!row) return finish_end(id);
    if (row->state != SessionState::fenced) {  // a clean close in doubt, or the fence was lost
        leader_.sessions.at(id).ending = false;
        return end(id, "its end was not confirmed");
    }
    if (!fence_in_force(row->fence_number)) return;
    wire::ApplyEndSessionT command;
    command.session = id.value;
    command.reason = "fenced";
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    propose(id, std::move(op), [this, id](bool ok) {
        if (ok) finish_end(id);
    });
}

std::set<InodeId> SessionService::take_interrupted() {
    std::set<InodeId> files;
    std::erase_if(interrupted_, [&](const auto& one) {
        if (leader_.sessions.contains(one.first)) return false;
        files.insert(one.second);
        return true;
    });
    return files;
}

void SessionService::finish_end(SessionId id) {
    leader_.sessions.remove(id);
    parked_.contains(id) ? locks_.expect(id) : locks_.stop_expecting(id);
    for (InodeId ino : leader_.leases.opened_by(id)) locks_.closed(id, ino);
    leader_.leases.drop_session(id, leader_.loop.now());
    leader_.readers.drop_session(id);
    watch_strangers();
    check_recovered();
}

}  // namespace lumeofs::metad
