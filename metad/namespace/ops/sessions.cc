// SPDX-License-Identifier: Apache-2.0
// Sessions begin, are fenced, and end.
//
// The end is two commands: the fence (from then on nothing of the session is accepted; chunkds
// learn its number), and, when they have, the end itself: what the session may have written beyond
// committed sizes is cut, then its rows go. Growers that do not fit into one command keep the
// session in state `ending`, and ApplyCleanup goes on with them. A lapse is a fence of the
// session's name at the chunkds only.
#include "common/wire/write_name.h"
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/changes/overwrites.h"
#include "metad/namespace/files/file_data.h"
#include "metad/namespace/files/writer_name.h"
#include "metad/namespace/ops/op.h"
#include "metad/namespace/tables/lost_writer_table.h"

namespace lumeofs::metad {

namespace {
constexpr uint64_t kFencesKept = 10'000;

void fence(OpContext& ctx, const SessionRow& row) {
    ctx.t.sessions.insert_fence({ctx.index, writer_name(row)});
    ctx.t.sessions.trim_fences(kFencesKept);
    ctx.t.state.last_fence = ctx.index;
}
}  // namespace

Reply open_session(OpContext& ctx, const wire::ApplyOpenSessionT& op) {
    State& state = ctx.t.state;
    if (!state.bootstrapped) return reply_error(Errc::unavailable);
    if (const SessionId rekeyed{op.rekeys}) {
        if (ctx.t.sessions.state(rekeyed) != kSessionLive) return reply_error(Errc::no_session);
        ctx.t.sessions.set_credential(rekeyed, op.credential);
        return Reply();
    }
    std::optional<SessionId> id =
        ctx.t.sessions.live_of_client(op.client_id_high, op.client_id_low);
    if (id && ctx.t.sessions.load(*id).value_or(SessionRow()).credential != op.credential)
        return reply_error(Errc::perm);
    if (!id) {
        if (state.totals.sessions >= kMaxSessions) return reply_error(Errc::busy);
        SessionRow row;
        row.id = state.next_session();
        row.client_high = op.client_id_high;
        row.client_low = op.client_id_low;
        row.host = op.host.substr(0, kMaxNameBytes);
        row.mount = op.mount.substr(0, kMaxPathBytes);
        row.credential = op.credential;
        ctx.t.sessions.insert(row);
        id = row.id;
    }
    Reply reply;
    reply.session = id->value;
    reply.cluster_id_high = state.cluster.cluster_id_high;
    reply.cluster_id_low = state.cluster.cluster_id_low;
    return reply;
}

// A second lapse before it was told of the first adds to what it has lost.
Reply lapse(OpContext& ctx, const wire::ApplyLapseT& op) {
    const SessionId id{op.session};
    const std::optional<SessionRow> row = ctx.t.sessions.load(id);
    if (!row) return reply_error(Errc::no_session);
    if (row->state == SessionState::fenced) return reply_error(Errc::fenced);
    if (op.over) {
        ctx.t.sessions.set_lapsed(id, row->fence_number, 0);
    } else {
        fence(ctx, *row);
        ctx.t.sessions.set_lapsed(id, ctx.index, row->lapsed != 0 ? row->lapsed : ctx.index);
        interrupt_overwrites(ctx.t, id);
    }
    return Reply();
}

static void recount(OpContext& ctx, const wire::Recount& op) {
    std::optional<InodeRow> row = ctx.t.inodes.load(InodeId{op.ino()});
    const std::optional<ChunkRow> chunk = ctx.t.chunks.load(ChunkId{op.chunk()});
    if (!row || !row->is_regular() || !chunk || chunk->reached != from_wire(&op.reached())) return;
    set_blocks(
        ctx.t, *row, op.index(), chunk->id, std::min<uint32_t>(op.blocks(), kBlocksPerChunk));
    ctx.t.inodes.update(*row);
}

Reply take(OpContext& ctx, const wire::ApplyTakeT& op) {
    if (op.inodes.size() > kMaxRowsPerCommand) return reply_error(Errc::toobig);
    if (op.recounted) recount(ctx, *op.recounted);
    if (op.loans_of != 0) {
        ctx.t.loans.remove_all(SessionId{op.loans_of});
        ctx.t.quota_watch.saw_forfeit = true;
    }
    for (uint64_t ino : op.inodes) ctx.t.inodes.take(InodeId{ino}, ctx.index);
    for (const uint64_t ino : op.incomplete) {
        if (ctx.rows_used() + kRowsPerFreeMax > kMaxRowsPerCommand) break;
        std::optional<InodeRow> row = ctx.t.inodes.load(InodeId{ino});
        if (!row || !row->is_regular() || row->size != 0) continue;
        row->flags |= InodeFlags::kIncomplete;
        ctx.t.inodes.update(*row);
    }
    return Reply();
}

namespace {

void cut_tail_of(OpContext& ctx, InodeId ino) {
    std::optional<InodeRow> row = ctx.t.inodes.load_any(ino);
    if (!row) {
        ctx.t.complain("a grower without an inode");
        ctx.t.growers.remove(ino);
        return;
    }
    if (can_cut_tail(ctx.t, *row) != Errc::ok) return;  // waits for ApplyTrimMarks
    cut_tail(ctx, *row);
    ++row->version;
    ctx.t.inodes.update(*row);
}

}  // namespace

bool cut_growers_of(OpContext& ctx, SessionId session) {
    InodeId after;
    for (;;) {
        const std::vector<InodeId> page = ctx.t.growers.of_session(session, after, 64);
        if (page.empty()) break;
        for (InodeId ino : page) {
            if (ctx.rows_used() + kRowsPerFreeMax > kMaxRowsPerCommand) return false;
            after = ino;
            cut_tail_of(ctx, ino);
        }
    }
    return ctx.t.growers.of_session(session, InodeId{}, 1).empty();
}

Reply cut_tails(OpContext& ctx, const wire::ApplyCutTailsT& op) {
    if (op.session == 0) {
        end_overwrites(ctx.t, op.inodes);
        return Reply();
    }
    for (uint64_t ino : op.inodes) {
        if (ctx.rows_used() + kRowsPerFreeMax > kMaxRowsPerCommand) break;
        // Another one may have begun to write there meanwhile.
        const std::optional<GrowerRow> grower = ctx.t.growers.load(InodeId{ino});
        if (grower && grower->session.value == op.session) cut_tail_of(ctx, InodeId{ino});
    }
    return Reply();
}

Reply end_session(OpContext& ctx, const wire::ApplyEndSessionT& op) {
    const SessionId id{op.session};
    const std::optional<SessionRow> row = ctx.t.sessions.load(id);
    if (!row) return reply_error(Errc::no_session);
    if (op.fence_only) {
        Reply reply;
        reply.fence = row->fence_number;
        if (row->state == SessionState::fenced) return reply;
        fence(ctx, *row);
        ctx.t.sessions.set_fenced(id, ctx.index);
        if (op.files_unknown) LostWriterTable(ctx.t.late).add(id);
        reply.fence = ctx.index;
        return reply;
    }
    end_overwrites(ctx.t, id);
    ctx.t.sessions.set_ending(id);
    ctx.t.inode_ranges.save(id, {});
    ctx.t.loans.remove_all(id);
    if (cut_growers_of(ctx, id)) ctx.t.sessions.remove(id);
    return Reply();
}

}  // namespace lumeofs::metad
