// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/mirror/mirror_rows.h"

#include <sys/stat.h>

#include "metad/namespace/files/file_data.h"
#include "metad/namespace/files/names.h"
#include "metad/namespace/files/orphans.h"
#include "metad/namespace/retention/snapshot_locks.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kSiteFlags = InodeFlags::kRule | InodeFlags::kSnapshots;
constexpr uint32_t kMirroredFlags =
    InodeFlags::kOfChattr | InodeFlags::kAcl | InodeFlags::kDefaultAcl | InodeFlags::kCapability;
constexpr uint64_t kRowsPerMirrorRowMax = 2 * kRowsPerFreeMax + 40;

// Caches go by the version, and an inode may have been here before.
void save_mirrored(OpContext& ctx, InodeRow& row) {
    row.version = std::max(row.version + 1, ctx.index);
    ctx.t.inodes.update(row);
}

InodeRow make_mirrored(OpContext& ctx, const wire::AttrT& attr, InodeId parent) {
    InodeRow row;
    row.ino = InodeId{attr.ino};
    row.mode = attr.mode;
    row.nlink = attr.nlink;
    row.parent = parent;
    row.taken = ctx.index;
    ctx.t.inodes.insert(row);
    ++ctx.t.state.totals.inodes;
    return row;
}

void set_mirrored_data(Tables& t, const InodeRow& row, View data) {
    set_inline(t, row, t.inline_data.load(row.ino).size(), data);
}

// Only the trash or an opener has it here, and the other site has sent all of it anew.
bool empty_nameless(OpContext& ctx, InodeRow& row) {
    if (const auto names = ctx.t.xattrs.names(row.ino, 1); !names.empty()) {
        ctx.t.xattrs.remove(row.ino, names[0]);
        return false;
    }
    end_orphan(ctx.t, row);
    row.end_reservation();
    drop_range(ctx, row, 0, kLastChunkIndex);
    set_mirrored_data(ctx.t, row, View());
    row.flags &= kSiteFlags;
    return true;
}

// False: once more.
bool detach_inode(OpContext& ctx, const wire::AttrT& attr) {
    std::optional<InodeRow> row = ctx.t.inodes.load_any(InodeId{attr.ino});
    const bool goes = attr.nlink == 0;
    if (!row && !goes && S_ISDIR(attr.mode)) make_mirrored(ctx, attr, kRootInode);
    if (!row || row->ino == kRootInode || (goes && row->nlink == 0)) return true;
    if (row->nlink == 0) {
        if (!empty_nameless(ctx, *row)) return false;
        row->nlink = attr.nlink;
    } else if (!goes && row->parent.value == attr.parent) {
        return true;
    }
    row->parent = kRootInode;
    ctx.t.inodes.update(*row);
    return true;
}

bool free_mirrored(OpContext& ctx, InodeRow row) {
    if (const std::set<uint64_t>& snapshots = ctx.t.snapshots.of(row.ino); !snapshots.empty()) {
        if (const auto first = ctx.t.snapshots.load(*snapshots.begin()))
            remove_snapshot_row(ctx.t, *first);
        return false;
    }
    row.flags &= ~InodeFlags::kSnapshots;
    row.nlink = 0;
    free_inode(ctx, row);
    return true;
}

bool may_be_parent(Tables& t, InodeId parent, const wire::AttrT& child) {
    for (InodeId above = parent; above != kRootInode;) {
        const std::optional<InodeRow> dir = t.inodes.load_any(above);
        if (!dir || !dir->is_dir() || dir->nlink == 0 || above.value == child.ino) return false;
        above = S_ISDIR(child.mode) ? dir->parent : kRootInode;
    }
    return true;
}

bool attach_inode(OpContext& ctx, const wire::MirrorInodeT& sent) {
    const wire::AttrT& attr = *sent.attr;
    const std::optional<InodeRow> found = ctx.t.inodes.load_any(InodeId{attr.ino});
    if (attr.nlink == 0) return !found || found->nlink == 0 || free_mirrored(ctx, *found);
    const InodeId parent{attr.parent};
    if ((found && (found->mode ^ attr.mode) & S_IFMT) || !may_be_parent(ctx.t, parent, attr)) {
        ctx.t.complain("the mirror has an inode of another type, or one that has no place");
        return true;
    }
    InodeRow row = found ? *found : make_mirrored(ctx, attr, parent);
    // The common cut has frozen its chunks, so they need no room for a mark.
    if (ctx.t.growers.load(row.ino) && can_cut_tail(ctx.t, row) == Errc::ok) cut_tail(ctx, row);
    // The difference knows nothing behind the old end, and so nothing may be there.
    if (attr.size > row.size && can_cut(ctx.t, row, row.size) == Errc::ok)
        cut_data(ctx, row, row.size);
    if (attr.is_inline) drop_range(ctx, row, 0, kLastChunkIndex);
    if (sent.has_data) set_mirrored_data(ctx.t, row, sent.data);
    row.truncate_generation += attr.size < row.size ? 1 : 0;
    set_size(ctx.t, row, attr.size);
    row.mode = attr.mode;
    row.nlink = attr.nlink;
    row.uid = attr.uid;
    row.gid = attr.gid;
    row.rdev = attr.rdev;
    row.atime = FileTime(attr.atime);
    row.mtime = FileTime(attr.mtime);
    row.ctime_ns = attr.ctime_ns;
    row.btime_ns = attr.btime_ns;
    row.is_inline = attr.is_inline;
    row.parent = parent;
    row.last_cookie = sent.last_cookie;
    count_data_change(ctx.t, row);
    row.end_reservation();
    row.flags = (row.flags & kSiteFlags) | (attr.flags & kMirroredFlags);
    if (ctx.t.format().has(Feature::data_pending))
        row.flags |= attr.flags & (InodeFlags::kDataPending | InodeFlags::kRecoveryCopy);
    if (ctx.t.format().has(Feature::loss_marks)) row.flags |= attr.flags & InodeFlags::kLostData;
    save_mirrored(ctx, row);
    return true;
}

// The reference of the stage becomes that of the file.
void attach_piece(OpContext& ctx, const wire::MirrorPieceT& piece, std::optional<MapRow> staged) {
    std::optional<InodeRow> file = ctx.t.inodes.load(InodeId{piece.ino});
    if (!file || !file->is_regular()) return ctx.t.complain("the mirror has a piece of no file");
    if (const std::optional<MapRow> old = ctx.t.map.load(file->ino, piece.index)) {
        if (live_map(ctx.t, *file, piece.index)) file->blocks -= old->blocks;
        drop_map_row(ctx, *old);
        --file->chunks;
    }
    if (const auto chunk = staged ? ctx.t.chunks.load(staged->chunk) : std::nullopt) {
        ctx.t.map.remove(staged->ino, staged->index);
        ctx.t.map.save(
            {file->ino, piece.index, chunk->id, staged->valid_to, ctx.index, staged->blocks});
        ++file->chunks;
        file->blocks += staged->blocks;
        ChunkRow owned = *chunk;
        owned.owner = file->ino;
        owned.index = piece.index;
        ctx.t.chunks.update(*chunk, owned);
    }
    save_mirrored(ctx, *file);
}

void attach_name(Tables& t, const wire::MirrorNameT& name) {
    if (name.ino == 0) return;
    const InodeId parent{name.parent};
    for (const auto& entry : t.dentries.page(parent, name.cookie - 1, 1, false)) {
        if (entry.dentry.cookie == name.cookie) t.dentries.remove(parent, entry.dentry.name);
    }
    t.dentries.remove(parent, name.name);
    t.dentries.insert({parent, name.name, InodeId{name.ino}, name.type, name.cookie});
}

bool apply_mirror_row(OpContext& ctx,
                      const wire::MirrorStateT& mirror,
                      const wire::MirrorPageT& page) {
    const bool detaches = mirror.pass == wire::MirrorPass::detach;
    size_t at = mirror.row;
    if (at < page.inodes.size())
        return detaches ? detach_inode(ctx, *page.inodes[at]->attr)
                        : attach_inode(ctx, *page.inodes[at]);
    at -= page.inodes.size();
    if (at < page.names.size()) {
        const wire::MirrorNameT& name = *page.names[at];
        if (!detaches) attach_name(ctx.t, name);
        if (detaches && name.old_ino != 0)
            ctx.t.dentries.remove(InodeId{name.parent}, name.old_name);
        return true;
    }
    at -= page.names.size();
    if (detaches) return true;
    if (at < page.xattrs.size()) {
        const wire::MirrorXattrT& one = *page.xattrs[at];
        one.is_gone ? ctx.t.xattrs.remove(InodeId{one.ino}, one.name)
                    : ctx.t.xattrs.save(InodeId{one.ino}, one.name, one.value);
        return true;
    }
    at -= page.xattrs.size();
    attach_piece(ctx,
                 *page.pieces[at],
                 ctx.t.map.load(InodeId{mirror.stage}, staged_index(mirror.page, at)));
    return true;
}

}  // namespace

bool is_well_formed(const wire::MirrorPageT& page) {
    const auto is_number = [](uint64_t number) { return number != 0 && number < INT64_MAX; };
    const auto good_inode = [&](const auto& one) {
        const wire::AttrT* attr = one->attr.get();
        if (!attr || !is_number(attr->ino) || attr->size > kFileSizeLimit) return false;
        const bool good_root = attr->nlink != 0 && attr->parent == attr->ino;
        return one->data.size() <= kInlineMax && (attr->ino != kRootInode.value || good_root);
    };
    const auto good_name = [&](const auto& one) {
        return is_number(one->cookie) &&
               (one->ino == 0 || check_new_name(one->name, Errc::inval) == Errc::ok);
    };
    const auto good_xattr = [](const auto& one) {
        return one->name.size() <= kMaxXattrNameBytes && one->value.size() <= kMaxXattrValueBytes;
    };
    const auto good_piece = [](const auto& one) {
        return one->index <= kLastChunkIndex && one->length <= kChunkSize;
    };
    return wire::rows_of(page) <= wire::kMirrorRowsPerPage &&
           page.pieces.size() <= wire::kMirrorPiecesPerPage &&
           std::ranges::all_of(page.inodes, good_inode) &&
           std::ranges::all_of(page.names, good_name) &&
           std::ranges::all_of(page.xattrs, good_xattr) &&
           std::ranges::all_of(page.pieces, good_piece);
}

void apply_mirror_rows(OpContext& ctx, wire::MirrorStateT& mirror) {
    const wire::MirrorPageT page = load_page(ctx.t, mirror, mirror.page);
    while (mirror.row < wire::rows_of(page)) {
        if (ctx.rows_used() + kRowsPerMirrorRowMax > kMaxRowsPerCommand) return;
        if (apply_mirror_row(ctx, mirror, page)) ++mirror.row;
    }
    const bool detaches = mirror.pass == wire::MirrorPass::detach;
    if (!detaches) ctx.t.xattrs.remove(InodeId{mirror.stage}, page_name(mirror.page));
    mirror.row = 0;
    if (++mirror.page < mirror.pages) return;
    mirror.page = 0;
    mirror.pass = detaches ? wire::MirrorPass::attach : wire::MirrorPass::end;
}

}  // namespace lumeofs::metad
