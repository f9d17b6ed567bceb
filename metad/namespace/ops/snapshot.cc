// SPDX-License-Identifier: Apache-2.0
// Snapshots are made, renamed and removed: one row each time. history.h says how they keep what
// they show; the leader has recalled every right to write below the directory first (gates.h).
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/files/names.h"
#include "metad/namespace/mirror/mirror_state.h"
#include "metad/namespace/ops/mutations.h"
#include "metad/namespace/retention/scheduled_names.h"
#include "metad/namespace/retention/snapshot_locks.h"

namespace lumeofs::metad {

namespace {

constexpr size_t kSnapshotsPerDirectory = 4'096;

Errc load_root(OpContext& ctx, uint64_t ino, InodeRow* dir) {
    if (Errc e = load_dir(ctx.t, InodeId{ino}, dir); e != Errc::ok) return e;
    if (dir->nlink == 0) return Errc::noent;
    return ctx.caller.uid == 0 ? Errc::ok : Errc::perm;
}

Errc check_free(OpContext& ctx, const InodeRow& dir, const std::string& name) {
    if (Errc e = check_new_name(name, Errc::exist); e != Errc::ok) return e;
    return ctx.t.snapshots.named(dir.ino, name) ? Errc::exist : Errc::ok;
}

// Its times stay: nothing that programs see of it has changed.
void flag_snapshots(OpContext& ctx, InodeRow& dir, bool any) {
    if (dir.has(InodeFlags::kSnapshots) == any) return;
    dir.flags ^= InodeFlags::kSnapshots;
    ++dir.version;
    ctx.t.inodes.update(dir);
}

Reply of_mirror() {
    return reply_error(Status(Errc::perm, "the mirror needs it: see `lumeofs mirror status`"));
}

bool is_reserved(OpContext& ctx, std::string_view name) {
    return is_scheduled_name(name) && ctx.t.format().has(Feature::snapshot_schedules);
}

Reply refuse_reserved() {
    return reply_error(
        Status(Errc::inval, "names of the form auto-INTERVAL-TIME are for schedules"));
}

Reply make_snapshot(OpContext& ctx, const wire::MakeSnapshotT& op) {
    InodeRow dir;
    if (Errc e = load_root(ctx, op.dir, &dir); e != Errc::ok) return reply_error(e);
    if (is_reserved(ctx, op.name)) return refuse_reserved();
    const bool is_scheduled = !ctx.session && op.name.starts_with(kScheduleMark) &&
                              is_reserved(ctx, op.name.substr(kScheduleMark.size()));
    const std::string name = op.name.substr(is_scheduled ? kScheduleMark.size() : 0);
    if (Errc e = check_free(ctx, dir, name); e != Errc::ok) return reply_error(e);
    if (ctx.t.snapshots.of(dir.ino).size() >= kSnapshotsPerDirectory)
        return reply_error(Status(Errc::mlink, "a directory has 4096 snapshots at most"));
    const bool locks = op.lock_ns > 0 && ctx.t.format().has(Feature::snapshot_locks);
    if (locks && ctx.session) return reply_error(Errc::perm);
    if (const Status no = locks ? check_lockable(ctx.t, dir.ino) : Status(); !no.is_ok())
        return reply_error(no);

    add_snapshot(ctx, dir, name);
    if (locks) save_lock(ctx, ctx.index, ctx.now_ns + std::min(op.lock_ns, INT64_MAX - ctx.now_ns));
    Reply reply = reply_attr(dir);
    reply.changes = ctx.index;
    return reply;
}

Reply remove_snapshot(OpContext& ctx, const wire::RemoveSnapshotT& op) {
    InodeRow dir;
    if (Errc e = load_root(ctx, op.dir, &dir); e != Errc::ok) return reply_error(e);
    const std::optional<SnapshotRow> snapshot = ctx.t.snapshots.named(dir.ino, op.name);
    if (!snapshot) return reply_error(Errc::noent);
    if (is_mirror_cut(ctx.t, snapshot->id)) return of_mirror();
    if (const Status no = check_unlocked(ctx.t, *snapshot); !no.is_ok()) return reply_error(no);

    drop_snapshot(ctx, dir, *snapshot);
    return reply_attr(dir);
}

Reply rename_snapshot(OpContext& ctx, const wire::RenameSnapshotT& op) {
    InodeRow dir;
    if (Errc e = load_root(ctx, op.dir, &dir); e != Errc::ok) return reply_error(e);
    const std::optional<SnapshotRow> snapshot = ctx.t.snapshots.named(dir.ino, op.name);
    if (!snapshot) return reply_error(Errc::noent);
    if (is_mirror_cut(ctx.t, snapshot->id)) return of_mirror();
    if (const Status no = check_unlocked(ctx.t, *snapshot); !no.is_ok()) return reply_error(no);
    if (is_reserved(ctx, op.new_name)) return refuse_reserved();
    if (Errc e = check_free(ctx, dir, op.new_name); e != Errc::ok) return reply_error(e);

    ctx.t.snapshots.rename(snapshot->id, op.new_name);
    return Reply();
}

}  // namespace

void add_snapshot(OpContext& ctx, InodeRow& dir, const std::string& name) {
    flag_snapshots(ctx, dir, true);
    ctx.t.snapshots.insert({ctx.index, dir.ino, name, ctx.now_ns, ctx.t.tree.below(dir.ino)});
}

void drop_snapshot(OpContext& ctx, InodeRow& dir, const SnapshotRow& snapshot) {
    remove_snapshot_row(ctx.t, snapshot);
    flag_snapshots(ctx, dir, !ctx.t.snapshots.of(dir.ino).empty());
}

const MutationRules kMakeSnapshot = {
    .apply = [](OpContext& ctx,
                const auto& op) { return make_snapshot(ctx, *op.AsMakeSnapshot()); },
    .grows = always_grows,
    .too_long = has_no_list,
    .of_administrators = true,
};

const MutationRules kRemoveSnapshot = {
    .apply = [](OpContext& ctx,
                const auto& op) { return remove_snapshot(ctx, *op.AsRemoveSnapshot()); },
    .grows = never_grows,
    .too_long = has_no_list,
    .of_administrators = true,
};

const MutationRules kRenameSnapshot = {
    .apply = [](OpContext& ctx,
                const auto& op) { return rename_snapshot(ctx, *op.AsRenameSnapshot()); },
    .grows = never_grows,
    .too_long = has_no_list,
    .of_administrators = true,
};

}  // namespace lumeofs::metad
