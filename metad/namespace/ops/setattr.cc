// SPDX-License-Identifier: Apache-2.0
// chmod, chown, truncate, utimensat, chattr. One commit sets the size, raises the epoch of the
// chunk that is cut and appends its mark; whole chunks behind it are gone from the same moment on.
#include <sys/stat.h>

#include "common/base/set_id.h"
#include "common/wire/id_map.h"
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/files/file_data.h"
#include "metad/namespace/files/names.h"
#include "metad/namespace/files/permission.h"
#include "metad/namespace/ops/mutations.h"
#include "metad/namespace/quotas/quotas.h"

namespace lumeofs::metad {

namespace {

using Bits = wire::SetAttrBits;

bool has(const wire::SetAttrT& op, Bits bit) {
    return (op.valid & static_cast<uint32_t>(bit)) != 0;
}

Errc check_owner_changes(const wire::CallerT& caller,
                         const wire::SetAttrT& op,
                         const InodeRow& row) {
    if (has(op, Bits::mode) && !owns(caller, row)) return Errc::perm;
    if (is_privileged(caller)) return Errc::ok;
    if (!caller.check) {
        const auto fits = [&](Bits bit, uint32_t id, uint32_t old) {
            return !has(op, bit) ||
                   (owns(caller, row) &&
                    (id == old || wire::may_be(*caller.ids, id, bit == Bits::gid)));
        };
        const bool is_own = fits(Bits::uid, op.uid, row.uid) && fits(Bits::gid, op.gid, row.gid);
        return is_own ? Errc::ok : Errc::perm;
    }
    if (has(op, Bits::uid) && (op.uid != row.uid || caller.uid != row.uid)) return Errc::perm;
    if (has(op, Bits::gid)) {
        if (caller.uid != row.uid) return Errc::perm;
        if (op.gid != row.gid && !in_group(caller, op.gid)) return Errc::perm;
    }
    return Errc::ok;
}

// Of an inode that is append-only, both times together may be set to now.
Errc check_protection(const wire::CallerT& caller, const wire::SetAttrT& op, const InodeRow& row) {
    if (has(op, Bits::flags)) {
        if ((op.flags & ~InodeFlags::kOfChattr) != 0) return Errc::opnotsupp;
        if (!is_privileged(caller)) return Errc::perm;
    }
    Bits allowed = Bits::flags;
    if (!row.has(InodeFlags::kImmutable) && has(op, Bits::atime_now) == has(op, Bits::mtime_now))
        allowed |= Bits::atime_now | Bits::mtime_now | Bits::kill_suid;
    const bool more = (op.valid & ~static_cast<uint32_t>(allowed)) != 0;
    return more && row.has(InodeFlags::kProtected) ? Errc::perm : Errc::ok;
}

bool sets_mark(const OpContext& ctx, const wire::SetAttrT& op) {
    return op.lost_at_version != 0 && ctx.t.format().has(Feature::loss_marks);
}

Errc check_mark(const wire::CallerT& caller, const wire::SetAttrT& op, const InodeRow& row) {
    if (!row.is_regular()) return Errc::inval;
    if (row.has(InodeFlags::kImmutable)) return Errc::perm;
    if (!owns(caller, row) && !may(caller, row, kMayWrite)) return Errc::acces;
    return row.version == op.lost_at_version ? Errc::ok : Errc::conflict;
}

// With a mark, any writer may restate the mtime, and so clear InodeFlags::kMayLackData.
Errc check_times(const OpContext& ctx, const wire::SetAttrT& op, const InodeRow& row) {
    const wire::CallerT& caller = ctx.caller;
    const bool restates = FileTime(op.mtime) == row.mtime && may(caller, row, kMayWrite);
    const bool given =
        has(op, Bits::atime) || (has(op, Bits::mtime) && !(restates && sets_mark(ctx, op)));
    const bool now = has(op, Bits::atime_now) || has(op, Bits::mtime_now);
    if ((!given && !now) || owns(caller, row)) return Errc::ok;
    if (given) return Errc::perm;
    return may(caller, row, kMayWrite) ? Errc::ok : Errc::acces;
}

// Programs give back what they have reserved by a truncate to the size that the file has.
bool cuts(const InodeRow& row, uint64_t size) {
    return size < row.size || (size == row.size && row.has(InodeFlags::kReservesTail));
}

// A client of release 0.3.0 would not check its writes into the hole, so that needs room now.
Growth growth_by(const wire::SetAttrT& op, const InodeRow& row) {
    if (!op.sparse)
        return {op.size, row.stored_size() + op.size - std::min(op.size, row.charged_size())};
    if (!row.is_inline) return {op.size, row.blocks * kBlockSize};
    return {op.size, row.size == 0 && op.size > kInlineMax ? 0 : kInlineMax};
}

Errc check_size(OpContext& ctx, const wire::SetAttrT& op, const InodeRow& row) {
    if (!has(op, Bits::size)) return Errc::ok;
    if (row.is_dir()) return Errc::isdir;
    if (!row.is_regular()) return Errc::inval;
    if (op.size > kFileSizeLimit) return Errc::fbig;
    if (!may(ctx.caller, row, kMayWrite)) return Errc::acces;
    if (Errc e = check_growth(ctx, row, growth_by(op, row)); e != Errc::ok) return e;
    // Two cuts may be due: the tail of another session's growth, and this one.
    if (foreign_grower(ctx.t, row.ino, ctx.session)) {
        if (Errc e = can_cut_tail(ctx.t, row); e != Errc::ok) return e;
    }
    return cuts(row, op.size) ? can_cut(ctx.t, row, op.size) : Errc::ok;
}

Errc check_chown_quotas(OpContext& ctx, const wire::SetAttrT& op, const InodeRow& row) {
    if (!has(op, Bits::uid | Bits::gid)) return Errc::ok;
    InodeRow after = row;
    if (has(op, Bits::uid)) after.uid = op.uid;
    if (has(op, Bits::gid)) after.gid = op.gid;
    if (has(op, Bits::size)) after.size = op.size;
    return check_new_owners(ctx, row, after);
}

void drop_set_id(const wire::CallerT& caller, InodeRow& row) {
    if (caller.uid == 0 || row.is_dir()) return;
    row.mode = without_set_id(row.mode, in_group(caller, row.gid));
}

void resize_inline(OpContext& ctx, InodeRow& row, uint64_t size) {
    Bytes data = ctx.t.inline_data.load(row.ino);
    const uint64_t old_bytes = data.size();
    if (size < old_bytes) {
        data.resize(size);
        set_inline(ctx.t, row, old_bytes, data);
    }
    // A file without bytes in the database that becomes too large for it has nothing to move out.
    if (data.empty() && size > kInlineMax && !ctx.t.growers.load(row.ino)) row.is_inline = false;
}

void resize(OpContext& ctx, InodeRow& row, const wire::SetAttrT& op) {
    const uint64_t size = op.size;
    const bool shrinks = cuts(row, size);
    const auto last = static_cast<uint32_t>(size / kChunkSize);
    const bool counted = shrinks && op.blocks_left < op.blocks_before &&
                         live_map(ctx.t, row, last).value_or(MapRow()).blocks == op.blocks_before;
    if (foreign_grower(ctx.t, row.ino, ctx.session)) {
        // A shrink cuts all that the tail's cut would, unless the file was moving out.
        if (shrinks && !row.is_inline) {
            ctx.t.growers.remove(row.ino);
        } else {
            cut_tail(ctx, row);
        }
    }
    if (shrinks) {
        cut_data(ctx, row, size);
        ++row.truncate_generation;
    }
    // After the cut: a snapshot keeps the row as it was.
    if (const auto map = counted ? live_map(ctx.t, row, last) : std::nullopt)
        set_blocks(ctx.t, row, last, map->chunk, std::min(map->blocks, op.blocks_left));
    if (row.is_inline) resize_inline(ctx, row, size);
    set_size(ctx.t, row, size);
    count_data_change(ctx.t, row);
    drop_capability(ctx, row);
    row.mtime = FileTime::of(ctx.now_ns);
    drop_set_id(ctx.caller, row);
}

void change_owner(OpContext& ctx, const wire::SetAttrT& op, InodeRow& row) {
    drop_set_id(ctx.caller, row);
    if (has(op, Bits::uid)) row.uid = op.uid;
    if (has(op, Bits::gid)) row.gid = op.gid;
    if (!row.is_dir()) drop_capability(ctx, row);
}

void change_mode(OpContext& ctx, const wire::SetAttrT& op, InodeRow& row) {
    row.mode = (row.mode & S_IFMT) | (op.mode & 07777);
    if (!row.is_dir() && !keeps_setgid(ctx.caller, row.gid)) {
        row.mode &= ~static_cast<uint32_t>(S_ISGID);
    }
}

const uint32_t kGatherable =
    static_cast<uint32_t>(Bits::mode | Bits::uid | Bits::gid | Bits::atime | Bits::mtime);

void set_plain(OpContext& ctx, const wire::SetAttrT& op, InodeRow& row) {
    if (has(op, Bits::uid) || has(op, Bits::gid)) change_owner(ctx, op, row);
    // Alone it is a chown(2) with -1, -1, and the kernel has not checked who calls.
    const bool alone = op.valid == static_cast<uint32_t>(Bits::kill_suid);
    const bool may_clear = !alone || ctx.caller.uid == 0 || ctx.caller.uid == row.uid;
    if (alone && may_clear) drop_set_id(ctx.caller, row);
    // With a size it says that the caller lacks CAP_FSETID, be he root.
    if (has(op, Bits::kill_suid) && may_clear && !row.is_dir())
        row.mode = without_set_id(row.mode, !has(op, Bits::size) || in_group(ctx.caller, row.gid));
    if (has(op, Bits::mode)) change_mode(ctx, op, row);
    if (has(op, Bits::atime)) row.atime = FileTime(op.atime);
    if (has(op, Bits::mtime)) row.mtime = FileTime(op.mtime);
}

}  // namespace

Errc check_gathered(const wire::SetAttrT* attrs) {
    return attrs == nullptr || (attrs->valid & ~kGatherable) == 0 ? Errc::ok : Errc::inval;
}

void set_gathered(OpContext& ctx, const wire::SetAttrT* attrs, InodeRow& row) {
    if (attrs == nullptr) return;
    if (!ctx.caller.ids || (check_owner_changes(ctx.caller, *attrs, row) == Errc::ok &&
                            check_times(ctx, *attrs, row) == Errc::ok)) {
        set_plain(ctx, *attrs, row);
    } else {
        row.mode = without_set_id(row.mode, false);  // as a write by one who is not the owner does
    }
}

static Reply setattr(OpContext& ctx, const wire::SetAttrT& op) {
    std::optional<InodeRow> found = ctx.t.inodes.load(InodeId{op.ino});
    if (!found) return reply_error(Errc::noent);
    InodeRow row = *found;
    if (Errc e = sets_mark(ctx, op) ? check_mark(ctx.caller, op, row) : Errc::ok; e != Errc::ok)
        return reply_error(e);
    if (Errc e = check_protection(ctx.caller, op, row); e != Errc::ok) return reply_error(e);
    if (Errc e = check_owner_changes(ctx.caller, op, row); e != Errc::ok) return reply_error(e);
    if (Errc e = check_times(ctx, op, row); e != Errc::ok) return reply_error(e);
    if (Errc e = check_size(ctx, op, row); e != Errc::ok) return reply_error(e);
    if (Errc e = check_chown_quotas(ctx, op, row); e != Errc::ok) return reply_error(e);

    if (has(op, Bits::size)) resize(ctx, row, op);
    set_plain(ctx, op, row);
    if (has(op, Bits::atime_now)) row.atime = FileTime::of(ctx.now_ns);
    if (has(op, Bits::mtime_now)) row.mtime = FileTime::of(ctx.now_ns);
    if (has(op, Bits::size) || has(op, Bits::mtime) || has(op, Bits::mtime_now))
        row.flags &= ~InodeFlags::kMayLackData;
    if (has(op, Bits::mtime_now)) row.flags &= ~InodeFlags::kLostData;
    if (sets_mark(ctx, op)) row.flags |= InodeFlags::kLostData;
    if (op.data_pending && has(op, Bits::size) && ctx.t.format().has(Feature::content_replacement))
        row.flags |= InodeFlags::kDataPending;
    if (op.data_pending && sets_mark(ctx, op) && ctx.t.format().has(Feature::incomplete_outputs))
        row.flags |= InodeFlags::kDataPending;
    if (has(op, Bits::flags)) row.flags = (row.flags & ~InodeFlags::kOfChattr) | op.flags;
    if (ctx.caller.recovers && row.is_regular() && !row.is_inline &&
        ctx.t.format().has(Feature::recovery_copies))
        row.flags |= InodeFlags::kRecoveryCopy;
    touch(row, ctx.now_ns);
    ctx.t.inodes.update(row);
    return reply_attr(row);
}

const MutationRules kSetAttr = {
    .apply = [](OpContext& ctx, const auto& op) { return setattr(ctx, *op.AsSetAttr()); },
    .grows = never_grows,
    .too_long = has_no_list,
};

}  // namespace lumeofs::metad
