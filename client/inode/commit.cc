// SPDX-License-Identifier: Apache-2.0
#include "client/inode/commit.h"

#include <utility>

#include "client/rpc/convert.h"
#include "common/base/inode_flags.h"
#include "common/base/planted_bug.h"
#include "common/wire/bounds.h"

namespace lumeofs::client {
namespace {

Commit begin_commit(Inode& inode, uint64_t covered, bool release, Nanos now, bool halts = false) {
    const Held& held = *inode.held;
    inode.unwritten.commit_sent(halts);
    if (release) inode.lease.last_commit_began();
    Commit commit;
    commit.covered = covered;
    commit.gathered = held.gathered;
    commit.sent_at = now;
    commit.said.ino = inode.ino.value;
    commit.said.mtime = held.mtime.bits();
    commit.said.truncate_generation = held.truncate_generation;
    commit.said.ctime_ns = held.ctime_ns();
    commit.said.release = release;
    commit.said.data_pending = inode.unwritten.mark() == PendingMark::kept;
    commit.said.partial_lease = inode.lease.partial();
    if (held.gathered != SetAttrs{}) {
        commit.said.attrs = std::make_unique<wire::SetAttrT>(to_wire(inode.ino, held.gathered));
    }
    return commit;
}

// For a commit that covers all changes and keeps the lease.
wire::NextWrites take_next_writes(Inode& inode) {
    Held& held = *inode.held;
    const wire::NextWrites next = std::exchange(held.next_writes, wire::NextWrites::unstated);
    if (!held.grower || held.tail_failed || inode.lease.partial() ||
        inode.unwritten.allocation.under_way())
        return wire::NextWrites::unstated;
    // A time that a program has set would not show that the file has changed since (A5).
    const bool advances_mtime = held.mtime_changed && !held.gathered.mtime && !held.was_read;
    return next == wire::NextWrites::none || advances_mtime ? next : wire::NextWrites::unstated;
}

template <typename T>
void drop_if_same(std::optional<T>& now, const std::optional<T>& sent) {
    if (now == sent) now.reset();
}

}  // namespace

void drop_gathered(SetAttrs& gathered, const SetAttrs& sent) {
    drop_if_same(gathered.mode, sent.mode);
    drop_if_same(gathered.uid, sent.uid);
    drop_if_same(gathered.gid, sent.gid);
    drop_if_same(gathered.atime, sent.atime);
    drop_if_same(gathered.mtime, sent.mtime);
}

Commit begin_size_commit(Inode& inode, uint64_t covered, Nanos now) {
    const Held& held = *inode.held;
    const Unwritten& changes = inode.unwritten;
    const bool all = changes.buffer().empty();
    // More chunks than one command may name [40]: a commit for each part of them goes ahead, and
    // only the one that names the last makes anything visible.
    const size_t most = planted_bug("ns.commands_unbounded") ? SIZE_MAX : kMaxWrittenPerCommit;
    const bool partial = changes.chunks.size() > most;
    const bool is_complete =
        !partial && !inode.lease.is_exclusive() && all && covered == inode.last_change();
    const bool release = is_complete && inode.lease.returning();
    const wire::NextWrites next =
        is_complete && !release ? take_next_writes(inode) : wire::NextWrites::unstated;
    const bool cuts = held.tail_failed && all && !partial;
    Commit commit =
        begin_commit(inode, covered, release, now, cuts || next == wire::NextWrites::none);
    commit.partial = partial;
    wire::CommitWriteT& op = commit.said;
    // Never beyond what was written: bytes whose write failed would be asked for as growth to which
    // we have no right.
    const uint64_t reached = std::max(held.attr.size, held.written_end);
    op.size = all ? std::min(held.size, reached) : reached;
    if (partial) op.size = std::min(op.size, held.attr.size);
    if (!held.mtime_changed) op.mtime = 0;
    const bool grows =
        held.size > held.attr.size || (held.attr.flags & InodeFlags::kIncomplete) != 0;
    op.incomplete = grows && (!all || partial);
    op.data_pending |= partial;
    op.moved_out = held.moving.under_way && !partial;
    op.cut = cuts;
    op.next_writes = next;
    // A9. After an announcement, overwrites may overtake any later commit (A5).
    op.appends = !held.wrote_below_end && !held.announced && !held.is_announced_ahead() &&
                 next != wire::NextWrites::overwrites && !op.partial_lease;
    changes.chunks.put(&op, most);
    return commit;
}

Commit begin_inline_commit(Inode& inode, uint64_t covered, Nanos now, wire::WriteInlineT* request) {
    Held& held = *inode.held;
    const bool release = inode.lease.returning() && !inode.lease.is_exclusive();
    Commit commit = begin_commit(inode, covered, release, now);
    commit.inline_change = std::exchange(held.inline_change, {});
    const auto bytes = held.inline_data.begin();
    wire::WriteInlineT& op = *request;
    op.ino = inode.ino.value;
    op.offset = commit.inline_change.from;
    op.data.assign(bytes + static_cast<ptrdiff_t>(commit.inline_change.from),
                   bytes + static_cast<ptrdiff_t>(commit.inline_change.to));
    op.mtime = commit.said.mtime;
    op.truncate_generation = commit.said.truncate_generation;
    op.ctime_ns = commit.said.ctime_ns;
    op.release = release;
    op.data_pending = commit.said.data_pending;
    op.attrs = std::move(commit.said.attrs);
    return commit;
}

void follow_next_writes(Inode& inode, const wire::MetaReplyT& reply) {
    Held& held = *inode.held;
    switch (reply.next_writes) {
        case wire::NextWrites::unstated: break;
        case wire::NextWrites::overwrites:
            if (reply.attr) held.announced_ahead_at = reply.attr->version;
            // A reader here may be a backup, and reads this version without a recall.
            held.mtime_committed &=
                inode.opens.handles() == inode.opens.writers() && !held.was_read;
            break;
        case wire::NextWrites::none:
            held.grower = held.announced = false;
            held.announced_ahead_at = 0;
            held.has_ended_writes = true;
            // A write that came during the commit may lie below the size that it has committed.
            if (inode.dirty() && held.wrote_below_end) inode.unwritten.was_in_place();
            inode.void_data();  // with the grants that reach beyond the size
            break;
    }
}

Commit begin_announcement(Inode& inode) {
    const Unwritten& changes = inode.unwritten;
    Commit commit = begin_commit(inode, changes.committed(), false, changes.dirty_since());
    commit.partial = commit.announces = true;
    commit.said.incomplete = (inode.held->attr.flags & InodeFlags::kIncomplete) != 0;
    if (!inode.held->mtime_changed) commit.said.mtime = 0;
    return commit;
}

}  // namespace lumeofs::client
