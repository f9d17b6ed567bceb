// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/files/orphans.h"

#include <algorithm>

#include "metad/namespace/apply/replies.h"
#include "metad/namespace/files/file_data.h"
#include "metad/namespace/mirror/mirror_state.h"
#include "metad/namespace/records/sessions.h"
#include "metad/namespace/tables/client_table.h"

namespace lumeofs::metad {
namespace {

bool records_holds(Tables& t) { return t.late.exist() && t.format().has(Feature::orphan_holders); }

void record_holds(Tables& t, InodeRow& row, const std::vector<SessionId>& holders) {
    if (!records_holds(t)) return;
    uint32_t level = 0;
    for (const RuleRow& rule : t.rules.quotas_over(row.parent))
        t.holds.add_quota_dir(row.ino, level++, rule.ino);
    for (const SessionId session : holders) t.holds.add_holder(row.ino, session);
    if (has_active_holder(t, row.ino)) row.flags |= InodeFlags::kHeld;
}

void store_held(Tables& t, InodeId ino, bool is_held) {
    std::optional<InodeRow> row = t.inodes.load_any(ino);
    if (!row || row->has(InodeFlags::kHeld) == is_held) return;
    row->flags ^= InodeFlags::kHeld;
    t.inodes.update(*row);
}

bool has_rows_left(const OpContext& ctx) {
    return ctx.rows_used() + kRowsPerFreeMax <= kMaxRowsPerCommand;
}

void change_holds(OpContext& ctx, const std::vector<wire::OrphanHold>& holds, bool begin) {
    Tables& t = ctx.t;
    for (const wire::OrphanHold& hold : holds) {
        const InodeId ino{hold.ino()};
        const SessionId session{hold.session()};
        if (!has_rows_left(ctx) || !t.orphans.contains(ino)) continue;
        begin ? t.holds.add_holder(ino, session) : t.holds.remove_holder(ino, session);
        store_held(t, ino, has_active_holder(t, ino));
    }
}

void recharge(OpContext& ctx, const std::vector<uint64_t>& orphans) {
    for (const uint64_t ino : orphans) {
        if (!has_rows_left(ctx)) break;
        store_held(ctx.t, InodeId{ino}, has_active_holder(ctx.t, InodeId{ino}));
    }
}

}  // namespace

void orphan_unlinked(OpContext& ctx, InodeRow& row) {
    ctx.t.orphans.insert(row.ino);
    if (ctx.logged) return record_holds(ctx.t, row, {ctx.session});
    std::vector<SessionId> holders;
    for (const wire::OrphanHold& hold : ctx.command->holds) {
        if (hold.ino() == row.ino.value) holders.emplace_back(hold.session());
    }
    record_holds(ctx.t, row, holders);
}

void orphan_created(OpContext& ctx, InodeRow& row) {
    ctx.t.orphans.insert(row.ino);
    // A mirror's scratch files must not fill the quota of the root directory.
    if (ctx.t.rules.has_quotas() && load_mirror(ctx.t).holder == ctx.session.value) return;
    record_holds(ctx.t, row, {ctx.session});
}

void end_orphan(Tables& t, InodeRow& row) {
    store_held(t, row.ino, false);  // while its quotas are still recorded
    row.flags &= ~InodeFlags::kHeld;
    t.holds.remove_all(row.ino);
    t.orphans.remove(row.ino);
}

bool has_active_holder(Tables& t, InodeId orphan) {
    return std::ranges::any_of(t.holds.holders(orphan), [&t](SessionId id) {
        const auto phase = static_cast<record::DormantSession::Phase>(
            t.directives.amount(wire::DirectiveKind::dormant, NodeId{id.value}));
        return !record::DormantSession{id, phase}.is_asleep() ||
               !t.format().has(Feature::dormant_holders);
    });
}

Reply free_orphans(OpContext& ctx, const wire::ApplyFreeOrphansT& op) {
    if (records_holds(ctx.t)) {
        change_holds(ctx, op.opened, true);
        change_holds(ctx, op.closed, false);
        recharge(ctx, op.recharged);
        ClientTable clients(ctx.t.late);
        for (const wire::OrphanHold& file : op.in_use) clients.add_file(file);
        for (const wire::OrphanHold& file : op.out_of_use) clients.remove_file(file);
        for (const auto& process : op.processes) clients.save_process(*process);
    }
    uint64_t freed = 0;
    for (const uint64_t ino : op.inodes) {
        if (!has_rows_left(ctx)) break;
        if (!ctx.t.orphans.contains(InodeId{ino})) continue;
        std::optional<InodeRow> row = ctx.t.inodes.load(InodeId{ino});
        if (!row) {
            ctx.t.orphans.remove(InodeId{ino});
            ctx.t.complain("an orphan without an inode");
            continue;
        }
        end_orphan(ctx.t, *row);
        free_inode(ctx, *row);
        ++freed;
    }
    return reply_changes(freed);
}

}  // namespace lumeofs::metad
