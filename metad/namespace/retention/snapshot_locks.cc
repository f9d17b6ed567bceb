// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/retention/snapshot_locks.h"

#include <fmt/format.h>

#include "common/base/words.h"
#include "metad/namespace/apply/command_time.h"
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/mirror/mirror_state.h"
#include "metad/namespace/reads/state_reads.h"
#include "metad/namespace/retention/retention_clock.h"

namespace lumeofs::metad {
namespace {

constexpr auto kLockRow = wire::DirectiveKind::snapshot_lock;

// A step of the cluster's time is preceded by the record of the trash's (command_time.h).
Nanos lock_clock(Tables& t, Nanos now) {
    if (t.format().has(Feature::clock_corrections)) return moved_time(now, -clock_offset(t));
    const uint64_t lagging = t.directives.amount(wire::DirectiveKind::trash_clock);
    return lagging != 0 ? static_cast<Nanos>(lagging) : now;
}

Nanos stored_lock(Tables& t, uint64_t snapshot) {
    return static_cast<Nanos>(t.directives.amount(kLockRow, NodeId{snapshot}));
}

// By the cluster's time, at the latest: the trash's clock may catch up before.
Nanos real_end(Tables& t, Nanos until, Nanos now) {
    if (t.format().has(Feature::clock_corrections)) return moved_time(until, clock_offset(t));
    return until + std::clamp<Nanos>(now - lock_clock(t, now), 0, INT64_MAX - until);
}

}  // namespace

// [121 a clock step ends a lock]
Status check_unlocked(Tables& t, const SnapshotRow& snapshot) {
    const Nanos until = stored_lock(t, snapshot.id);
    if (until <= lock_clock(t, t.state.now_ns)) return {};
    return Status(Errc::perm,
                  "it is locked until " + date_text(real_end(t, until, t.state.now_ns)));
}

Status check_none_locked(Tables& t, InodeId dir) {
    for (const uint64_t id : t.snapshots.of(dir)) {
        const SnapshotRow snapshot = t.snapshots.load(id).value_or(SnapshotRow());
        LFS_TRY(
            check_unlocked(t, snapshot)
                .with_context(fmt::format(
                    "inode {} is to be removed with its snapshot '{}'", dir.value, snapshot.name)));
    }
    return {};
}

Status check_lockable(Tables& t, InodeId dir) {
    if (dir == kRootInode || load_mirror(t).pages == 0) return {};
    return Status(Errc::again,
                  "the mirror is receiving changes that may remove the directory: try again, or "
                  "lock a snapshot of the root");
}

void save_lock(OpContext& ctx, uint64_t snapshot, Nanos until) {
    Tables& t = ctx.t;
    until = moved_time(until, -clock_offset(t));
    DirectiveRow lock{kLockRow, NodeId{snapshot}, "", ctx.now_ns, 0, static_cast<uint64_t>(until)};
    // The clock may skip to a lock's start, which an extension must therefore not move.
    if (stored_lock(t, snapshot) > lock_clock(t, ctx.now_ns)) {
        for (const DirectiveRow& row : t.directives.of_kind(kLockRow)) {
            if (row.node == lock.node) lock.since = row.since;
        }
    }
    t.directives.save(lock);
}

Reply extend_lock(OpContext& ctx, const wire::ApplyDirectiveT& op) {
    if (op.withdraw || op.amount > INT64_MAX) return reply_error(Errc::inval);
    const std::optional<SnapshotRow> snapshot = ctx.t.snapshots.load(op.node);
    if (!snapshot) return reply_error(Errc::noent);
    if (is_mirror_cut(ctx.t, snapshot->id))
        return reply_error(Status(Errc::perm, "the mirror must be able to delete it"));
    const Nanos stored = stored_lock(ctx.t, snapshot->id), until = static_cast<Nanos>(op.amount);
    if (const Nanos before = moved_time(stored, clock_offset(ctx.t)); until < before) {
        return reply_error(
            Status(Errc::perm,
                   fmt::format("it is locked until {}, and a lock can only be extended",
                               date_text(before))));
    }
    if (const Status no = check_lockable(ctx.t, snapshot->root); !no.is_ok())
        return reply_error(no);
    save_lock(ctx, snapshot->id, until);
    return Reply();
}

void remove_snapshot_row(Tables& t, const SnapshotRow& snapshot) {
    if (!check_unlocked(t, snapshot).is_ok()) t.complain("I44: a locked snapshot is removed");
    t.directives.remove(kLockRow, NodeId{snapshot.id});
    t.snapshots.remove(snapshot);
}

Nanos TreeReads::locked_until(uint64_t snapshot, Nanos now) {
    const Nanos until = stored_lock(tables(), snapshot);
    return until > lock_clock(tables(), now) ? real_end(tables(), until, now) : 0;
}

TreeReads::SnapshotLocks TreeReads::snapshot_locks(Nanos now) {
    Tables& t = tables();
    SnapshotLocks locks;
    for (const DirectiveRow& row : t.directives.of_kind(kLockRow)) {
        const auto until = static_cast<Nanos>(row.amount);
        if (until <= lock_clock(t, now)) continue;
        locks.first_taken = locks.count++ == 0 ? row.since : std::min(locks.first_taken, row.since);
        locks.last_end = std::max(locks.last_end, real_end(t, until, now));
    }
    return locks;
}

}  // namespace lumeofs::metad
