// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/mirror/mirror_replace.h"

#include <sys/stat.h>

#include "common/wire/merge_marker.h"
#include "metad/namespace/files/file_data.h"
#include "metad/namespace/files/names.h"
#include "metad/namespace/quotas/quotas.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kReplacedAtOnce = 256;
constexpr uint64_t kRowsPerReplacedPiece = kRowsPerChunkDropMax + 40;

void begin_replacement(OpContext& ctx, const InodeRow& from, InodeRow& to) {
    Tables& t = ctx.t;
    t.growers.remove(to.ino);
    drop_range(ctx, to, 0, kLastChunkIndex);
    set_inline(t, to, t.inline_data.load(to.ino).size(), t.inline_data.load(from.ino));
    set_size(t, to, from.size);
    drop_capability(ctx, to);
    to.is_inline = from.is_inline;
    to.mode &= from.mode | ~uint32_t{S_ISUID | S_ISGID};
    to.flags &= ~InodeFlags::kDataPending;
    count_data_change(t, to);
    ++to.truncate_generation;
}

void take_piece(OpContext& ctx, InodeRow& to, MapRow map) {
    Tables& t = ctx.t;
    add_reference(ctx, map);
    if (const std::optional<MapRow> old = t.map.load(to.ino, map.index)) {
        if (live_map(t, to, map.index)) to.blocks -= old->blocks;
        drop_map_row(ctx, *old);
        --to.chunks;
    }
    map.ino = to.ino;
    map.born = ctx.index;
    t.map.save(map);
    ++to.chunks;
    to.blocks += map.blocks;
    if (const std::optional<ChunkRow> chunk = t.chunks.load(map.chunk)) {
        ChunkRow owned = *chunk;  // so that it follows the file's policy
        owned.owner = to.ino;
        t.chunks.update(*chunk, owned);
    }
}

}  // namespace

Result<uint64_t> replace_contents(OpContext& ctx,
                                  const wire::MirrorOrderT& order,
                                  uint64_t common) {
    const std::optional<InodeRow> from = ctx.t.inodes.load(InodeId{order.scratch});
    std::optional<InodeRow> to = ctx.t.inodes.load(InodeId{order.file});
    if (!from || from->nlink != 0 || !from->is_regular())
        return Status(Errc::stale, "no scratch file");
    if (!to || to->nlink == 0 || !to->is_regular())
        return Status(Errc::conflict, "it was removed there just now");
    const auto then = order.number == 0 ? Moment(ctx.t, common).inode(to->ino) : std::nullopt;
    const bool is_unchanged = then && then->size == to->size && then->mtime == to->mtime;
    if (!is_unchanged && (to->size != from->size || to->mtime != incomplete_mtime(from->mtime)))
        return Status(Errc::conflict, "it was changed there just now");
    if (to->has(InodeFlags::kProtected)) return Status(Errc::perm);
    if (const Errc full = check_growth(ctx, *to, {from->size, from->stored_size()}, *from);
        full != Errc::ok)
        return Status(full);

    if (order.number == 0) begin_replacement(ctx, *from, *to);
    uint32_t next = 0;
    for (const MapRow& map :
         live_range(ctx.t, *from, order.number, kLastChunkIndex, kReplacedAtOnce, &next)) {
        if (from->is_inline) break;
        if (ctx.rows_used() + kRowsPerReplacedPiece > kMaxRowsPerCommand) {
            next = map.index;
            break;
        }
        take_piece(ctx, *to, map);
    }
    to->mtime = next == 0 ? from->mtime : incomplete_mtime(from->mtime);
    touch(*to, ctx.now_ns);
    ctx.t.inodes.update(*to);
    return uint64_t{next};
}

}  // namespace lumeofs::metad
