// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/files/spare_chunks.h"

#include <sys/stat.h>

#include "common/base/name_rules.h"
#include "metad/namespace/files/file_data.h"

namespace lumeofs::metad {

bool may_hold_spares(const wire::AttrT& file) {
    return file.nlink == 0 && file.size == 0 && file.mode == S_IFREG;
}

InodeRow make_spare_holder(OpContext& ctx) {
    const Birth birth{ctx.t.state.next_inode(), S_IFREG, 0, 0, 0, 0};
    InodeRow holder = born_in(InodeRow(), birth, ctx.now_ns);
    holder.nlink = 0;
    holder.taken = ctx.index;
    holder.parent = kRootInode;  // outside every export of a subtree: spares go to any directory
    ++ctx.t.state.totals.inodes;
    ctx.t.inodes.insert(holder);
    ctx.t.orphans.insert(holder.ino);
    ctx.t.growers.save({holder.ino, ctx.session, false});
    return holder;
}

std::optional<ChunkRow> take_spare(OpContext& ctx, ChunkId id, const InodeRow& file) {
    Tables& t = ctx.t;
    const std::optional<ChunkRow> before = t.chunks.load(id);
    const Policy policy = policy_of(t, file.ino);
    if (!before || !before->marks.empty() || before->reached.sequence != 0 || before->origin ||
        before->wanted != policy.replicas || before->storage_class != policy.hot_class)
        return std::nullopt;
    std::optional<InodeRow> holder = t.inodes.load(before->owner);
    if (!holder || holder->ino == file.ino || holder->nlink != 0 || holder->size != 0 ||
        holder->mode != S_IFREG)
        return std::nullopt;
    const std::optional<GrowerRow> grower = t.growers.load(holder->ino);
    if (!grower || grower->session != ctx.session) return std::nullopt;
    const std::optional<MapRow> map = live_map(t, *holder, before->index);
    if (!map || map->chunk != id || map->blocks != 0 || !is_writable(t, *map, *before))
        return std::nullopt;

    t.map.remove(holder->ino, map->index);
    --holder->chunks;
    ++holder->version;
    t.inodes.update(*holder);
    ChunkRow after = *before;
    after.owner = file.ino;
    after.index = 0;
    t.chunks.update(*before, after);
    return after;
}

}  // namespace lumeofs::metad
