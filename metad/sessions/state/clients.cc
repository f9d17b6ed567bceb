// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/state/clients.h"

#include <sys/stat.h>

#include <algorithm>
#include <utility>

#include "common/base/planted_bug.h"
#include "common/wire/codec.h"
#include "common/wire/method.h"
#include "common/wire/prefix_lease.h"
#include "metad/leader/porter.h"
#include "metad/namespace/records/cluster.h"
#include "metad/namespace/records/write_fence.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kTakeAgain = 100 * kMillisecond;  // the queue was full

}  // namespace

Clients::Clients(LeaderCore& leader_in, ChunkdView& chunkds_in)
    : leader(leader_in),
      chunkds(chunkds_in),
      sessions(leader.loop, leader.term),
      leases(leader.term,
             {[this](const PendingRecall& recall) { send_recall(recall); },
              [this](InodeId ino) { return leader.state.taken(ino); },
              [this](InodeId ino, std::function<void()> done) { take(ino, std::move(done)); }}),
      readers(
          leader.term,
          [this](const PendingRecall& recall) { send_recall(recall); },
          [this](SessionId id) { return sessions.contains(id) ? sessions.find(id)->grants : 0; }) {
    for (const SessionRow& row : leader.state.sessions()) {
        LiveSession& live = sessions.enroll(row.id);
        live.credential = row.credential;
        live.ending = row.state == SessionState::fenced;
    }
}

void Clients::send_recall(const PendingRecall& recall) {
    LiveSession* holder = sessions.active(recall.session);
    if (holder && !holder->attached) on_recall_from_absent();
    if (!holder || !holder->peer) return;  // told again when it attaches
    wire::RecallT message;
    message.session = recall.session.value;
    message.ino = recall.ino.value;
    message.number = recall.number;
    message.kind = static_cast<wire::RecallKind>(recall.what);
    message.last_grant = holder->grants;
    message.look = recall.look;
    message.may_yield = recall.may_yield;
    if (recall.what == RecallWhat::revoke || recall.what == RecallWhat::drop)
        message.prefix_bytes = grant_prefix(recall.session, recall.ino);
    message.of_directory =
        (recall.what == RecallWhat::revoke || recall.what == RecallWhat::flush) &&
        leader.state.directory_of(recall.ino) == recall.ino;
    holder->peer->push(static_cast<uint16_t>(Method::recall), wire::encode<wire::Recall>(message));
}

uint64_t Clients::grant_prefix(SessionId session, InodeId ino) {
    if (!leases.has_open(session, ino) || leases.written_by_other(session, ino)) return 0;
    const auto attr = leader.state.inode(ino);
    if (!attr || !S_ISREG(attr->mode) || attr->is_inline || attr->size < kBlockSize) return 0;
    return readers.grant(session, wire::prefix_lease_of(ino), leader.loop.now()) ? attr->size : 0;
}

void Clients::take(InodeId ino, std::function<void()> done) {
    wire::ApplyTakeT command;
    command.inodes.push_back(ino.value);
    // The holder is unknown. The mark lasts, so only a file from shortly before this leadership
    // gets it; older ones are suspect while that holder is missing (may_be_incomplete).
    const auto attr = leader.state.inode(ino);
    if (attr && leader.cluster_time() - attr->ctime_ns < 2 * kMinute)
        command.incomplete.push_back(ino.value);
    wire::CommandOpUnion op;
    op.Set(std::move(command));
    leader.propose(
        std::move(op), [this, ino, done = std::move(done)](const Result<wire::MetaReplyT>& reply) {
            if (reply) return done();
            leader.loop.after(kTakeAgain, leader.guarded([this, ino, done] { take(ino, done); }));
        });
}

Status Clients::check_not_stopped(SessionId session, InodeId ino) const {
    if (planted_bug("metad.stopped_grants_leases")) return {};
    const LiveSession* live = sessions.find(session);
    const bool has_confirmed = (live && live->stop.is_recording) ||
                               record::StopConfirmation::exists(leader.records(), session);
    if (!(leader.is_stopped() || has_confirmed) ||
        leases.held_or_yielded(session, ino) == Lease::write)
        return {};
    return {Errc::unavailable, "the cluster is stopped until `lumeofs cluster start`"};
}

// While a cluster changes over, a mount with a key may have opened its session in clear.
LiveSession* Clients::session_of(const RpcPeer& caller, SessionId id) {
    LiveSession* found = sessions.active(id);
    if (!found || found->credential == caller.hello().login.credential) return found;
    // Both directions count: a mount returns to its old key if its upgrade fails.
    // The connections of a revoked key stay open for a few beats.
    const uint64_t key = caller.hello().login.credential;
    if (!leader.passes.has_ended(key) &&
        have_same_origin(leader.cluster->state, found->credential, key))
        return found;
    return found->credential == 0 && leader.settings.keys && leader.settings.keys->optional
               ? found
               : nullptr;
}

// A file that is deleted just after its close is an orphan for a second or two.
bool Clients::has_closing_orphans() const {
    return std::ranges::any_of(leader.state.orphans({}, 256), [this](InodeId ino) {
        const wire::AttrT attr = leader.state.inode(ino).value_or(wire::AttrT());
        if (attr.size <= kInlineMax) return false;
        if (leases.is_open(ino)) return std::abs(leader.cluster_time() - attr.ctime_ns) < kSecond;
        // A parked session can hold it for a day.
        return std::ranges::none_of(leader.state.holders_of(ino), [this](SessionId id) {
            return !sessions.contains(id) && leader.state.session(id);
        });
    });
}

}  // namespace lumeofs::metad
