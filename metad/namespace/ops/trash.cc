// SPDX-License-Identifier: Apache-2.0
// Entries of the trash are put back, or purged. Both look at the entry as it is now, whatever the
// leader has seen [76 restored, then purged].
//
//   I23  An inode without a name is open (an orphan), or in the trash, or both. It is freed by
//        whichever ends last. Only the trash has it: InodeFlags::kTrashed.
#include <sys/stat.h>

#include "common/base/planted_bug.h"
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/files/file_data.h"
#include "metad/namespace/files/names.h"
#include "metad/namespace/files/permission.h"
#include "metad/namespace/ops/mutations.h"
#include "metad/namespace/quotas/quotas.h"

namespace lumeofs::metad {

namespace {

Errc restore_entry(OpContext& ctx, const wire::RestoredT& op, InodeRow* row) {
    const std::optional<TrashRow> entry = ctx.t.trash.load(op.entry);
    const std::optional<InodeRow> found = entry ? ctx.t.inodes.load_any(entry->ino) : std::nullopt;
    if (!found || found->ino.value != op.ino) return Errc::noent;
    InodeRow dir;
    if (Errc e = load_dir(ctx.t, InodeId{op.parent}, &dir); e != Errc::ok) return e;
    if (dir.nlink == 0) return Errc::noent;
    if (dir.has(InodeFlags::kImmutable)) return Errc::perm;
    if (Errc e = check_new_name(op.name, Errc::exist); e != Errc::ok) return e;
    if (ctx.t.dentries.load(dir.ino, op.name)) return Errc::exist;
    if ((found->is_dir() ? dir.nlink : found->nlink) >= kMaxLinks) return Errc::mlink;
    if (found->nlink == 0 && check_first_name(ctx, *found, dir.ino) != Errc::ok) return Errc::dquot;
    if (found->nlink != 0 && check_link(ctx, *found, dir.ino) == Errc::dquot) return Errc::dquot;

    if (!planted_bug("ns.restored_is_purged")) ctx.t.trash.remove(entry->entry);
    // If its removal was the last change there, the directory is as it was before.
    const bool undone =
        dir.ino == entry->parent && op.name == entry->name && dir.mtime == entry->mtime_after;
    touch_dir(dir, ctx.now_ns);
    if (undone) dir.mtime = entry->mtime_before;
    *row = *found;
    add_name(ctx, *row, dir, op.name);
    return Errc::ok;
}

// A user gains nothing that a rename of an own file would not give. The owner of a directory counts
// as its writer, so that a read-only tree comes back whole.
Errc check_restoring_user(Tables& t, const wire::CallerT& user, const wire::RestoredT& op) {
    const Moment with_trash(t, wire::kTrashedView);
    const std::optional<TrashRow> entry = t.trash.load(op.entry);
    const std::optional<InodeRow> file = entry ? with_trash.inode(entry->ino) : std::nullopt;
    if (!file || file->uid != user.uid) return Errc::noent;
    for (const InodeId ino : {entry->parent, InodeId{op.parent}}) {
        const std::optional<InodeRow> dir = with_trash.inode(ino);
        if (!dir) return Errc::noent;
        if (!owns(user, *dir) && !may(user, *dir, kMayWrite | kMayExecute)) return Errc::acces;
    }
    const bool grants_rights =
        file->has(InodeFlags::kCapability) ||
        (file->is_regular() && (file->mode & S_ISGID) != 0 && !in_group(user, file->gid));
    return grants_rights || file->has(InodeFlags::kProtected) ? Errc::perm : Errc::ok;
}

Reply restore(OpContext& ctx, const wire::RestoreT& op) {
    if (ctx.caller.uid != 0) return reply_error(Errc::perm);
    // A refused entry is skipped, so loans are recalled before the first one changes anything.
    for (const auto& one : op.entries) {
        const std::optional<InodeRow> row = ctx.t.inodes.load_any(InodeId{one->ino});
        if (row && loans_obstruct_names(ctx.t, *row, InodeId{one->parent}, op.entries.size()))
            return reply_error(Errc::dquot);
    }
    Errc refusal = Errc::inval;
    uint64_t restored = 0;
    InodeRow last;
    for (const auto& one : op.entries) {
        const bool is_for_user = op.user && ctx.t.format().has(Feature::user_restore);
        Errc e = is_for_user ? check_restoring_user(ctx.t, *op.user, *one) : Errc::ok;
        if (e == Errc::ok) e = restore_entry(ctx, *one, &last);
        if (e == Errc::ok) ++restored;
        // The first: what was in a directory that is refused finds no place.
        if (e != Errc::ok && refusal == Errc::inval) refusal = e;
    }
    Reply reply = restored == 0 ? reply_error(refusal) : reply_attr(last);
    reply.changes = restored;
    if (restored < op.entries.size()) reply.text = errc_text(refusal);
    return reply;
}

// The former contents of a directory cannot be restored without it.
bool has_trashed_contents(Tables& t, uint64_t number) {
    const std::optional<TrashRow> entry = t.trash.load(number);
    return entry && t.trash.names_kept_until(entry->ino) != 0;
}

Reply purge(OpContext& ctx, const wire::PurgeT& op) {
    if (ctx.caller.uid != 0) return reply_error(Errc::perm);
    const bool is_of_mount = ctx.session && op.entries.size() == 1;
    if (is_of_mount && ctx.t.format().has(Feature::trash_purge_order) &&
        has_trashed_contents(ctx.t, op.entries[0]))
        return reply_error(Errc::notempty);
    uint64_t looked_at = 0;
    for (uint64_t number : op.entries) {
        if (looked_at == kPurgedPerCommand ||
            ctx.rows_used() + kRowsPerFreeMax > kMaxRowsPerCommand)
            break;
        if (const std::optional<TrashRow> entry = ctx.t.trash.load(number))
            purge_entry(ctx, *entry);
        ++looked_at;
    }
    return reply_changes(looked_at);
}

}  // namespace

// An orphan is freed when it is closed [77 purged while open].
void purge_entry(OpContext& ctx, const TrashRow& entry) {
    ctx.t.trash.remove(entry.entry);
    const std::optional<InodeRow> row = ctx.t.inodes.load_any(entry.ino);
    if (!row) return ctx.t.complain("an entry of the trash without an inode");
    const bool careless = planted_any("ns.restored_is_purged", "ns.open_file_is_purged");
    if (row->has(InodeFlags::kTrashed) || careless) free_inode(ctx, *row);
}

const MutationRules kRestore = {
    .apply = [](OpContext& ctx, const auto& op) { return restore(ctx, *op.AsRestore()); },
    .grows = never_grows,
    .too_long = [](const auto& op) { return op.AsRestore()->entries.size() > kMaxTrashPerRequest; },
    .of_administrators = true,
};

const MutationRules kPurge = {
    .apply = [](OpContext& ctx, const auto& op) { return purge(ctx, *op.AsPurge()); },
    .grows = never_grows,
    .too_long = [](const auto& op) { return op.AsPurge()->entries.size() > kMaxRowsPerCommand; },
    .of_administrators = true,
};

}  // namespace lumeofs::metad
