// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/ops/inode_copy.h"

#include <algorithm>

#include "common/wire/bounds.h"
#include "metad/namespace/files/file_data.h"
#include "metad/namespace/quotas/quotas.h"

namespace lumeofs::metad {
namespace {

// A file that was deleted since the snapshot has the policy of its nearest remaining ancestor.
Policy policy_of_source(Tables& t, const Moment& then, InodeId ino) {
    constexpr int kAncestorsMax = 64;
    for (int level = 0; level < kAncestorsMax; ++level) {
        if (t.inodes.load_any(ino).value_or(InodeRow()).nlink != 0) break;
        const std::optional<InodeRow> former = then.inode(ino);
        if (!former) break;
        ino = former->parent;
    }
    return policy_of(t, ino);
}

}  // namespace

bool InodeCopy::has_room() const {
    constexpr uint64_t kRowsToFinish = 60;
    return ctx_.rows_used() + kRowsPerChunkDropMax + kRowsToFinish <= kMaxRowsPerCommand;
}

void InodeCopy::drop_inherited_acls() {
    for (const std::string_view name : {kAclName, kDefaultAclName}) {
        if (to_.has(InodeFlags::of_xattr(name))) t_.xattrs.remove(to_.ino, name);
        to_.flags &= ~InodeFlags::of_xattr(name);
    }
}

Result<bool> InodeCopy::copy_contents() {
    if (!from_.is_regular() || to_.size == from_.size) return copy_xattrs();
    // Only a client's change counts a data version, or leaves a grower.
    if (to_.data_version != 0 || to_.size > from_.size || t_.growers.load(to_.ino))
        return Status(Errc::conflict, "a client has changed the unfinished clone");
    if (Errc e = check_growth(ctx_, to_, {from_.size, from_.stored_size()}); e != Errc::ok)
        return Status(e);
    if (from_.is_inline) {
        const Bytes data = then_.inline_data(from_.ino);
        set_inline(t_, to_, 0, data);
        set_size(t_, to_, from_.size);
        bytes_stored += data.size();
        return copy_xattrs();
    }
    LFS_ASSIGN(const bool has_all, share_pieces());
    return has_all && copy_xattrs();
}

Result<bool> InodeCopy::share_pieces() {
    if (policy_of_source(t_, then_, from_.ino).text() != policy_of(t_, to_.ino).text())
        return Status(Errc::opnotsupp, "the storage policies differ, so the data must be copied");
    to_.is_inline = false;
    uint32_t next = 0;
    for (MapRow piece : then_.pieces(from_,
                                     static_cast<uint32_t>(to_.size / kChunkSize),
                                     static_cast<uint32_t>((from_.size - 1) / kChunkSize),
                                     kMaxChunksPerClone,
                                     &next)) {
        if (!has_room()) {
            set_size(t_, to_, piece.index * kChunkSize);
            return false;
        }
        // A dead writer may have left data beyond the size [7].
        piece.valid_to = std::min(piece.valid_to, bytes_below(from_.size, piece.index));
        piece.blocks = std::min(
            piece.blocks, static_cast<uint32_t>((piece.valid_to + kBlockSize - 1) / kBlockSize));
        piece.ino = to_.ino;
        piece.born = ctx_.index;
        add_reference(ctx_, piece);
        t_.map.save(piece);
        ++to_.chunks;
        to_.blocks += piece.blocks;
    }
    set_size(t_, to_, next == 0 ? from_.size : next * kChunkSize);
    return next == 0;
}

bool InodeCopy::copy_xattrs() {
    for (const std::string& name : then_.xattr_names(from_.ino, kMaxXattrListBytes)) {
        if (t_.xattrs.load(to_.ino, name)) continue;
        if (!has_room()) return false;
        const Bytes value = then_.xattr(from_.ino, name).value_or(Bytes());
        t_.xattrs.save(to_.ino, name, value);
        to_.flags |= InodeFlags::of_xattr(name);
        bytes_stored += value.size();
    }
    return true;
}

void InodeCopy::copy_attributes() {
    to_.mode = from_.mode;
    to_.uid = from_.uid;
    to_.gid = from_.gid;
    to_.atime = from_.atime;
    to_.mtime = from_.mtime;
    to_.flags |= from_.flags & InodeFlags::kMayLackData;
    if (t_.format().has(Feature::marked_copies)) to_.flags |= from_.flags & InodeFlags::kLostData;
}

}  // namespace lumeofs::metad
