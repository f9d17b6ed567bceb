// SPDX-License-Identifier: Apache-2.0
#include "client/inode/held.h"

#include <sys/stat.h>
#include <algorithm>

#include "common/base/set_id.h"

namespace lumeofs::client {

bool Layout::knows(uint32_t first, uint32_t last) const {
    if (complete) return true;
    for (uint32_t index = first; index <= last; ++index) {
        if (!chunks.contains(index) && !holes.contains(index)) return false;
    }
    return true;
}

void Layout::adopt(const Grants& grants) {
    for (const auto& grant : grants) {
        ChunkPtr& chunk = chunks[grant->index];
        const bool same = chunk && chunk->grant.chunk == grant->chunk;
        if (same && chunk->grant.epoch > grant->epoch) continue;
        if (!same && chunk) chunk->grant.write_limit = 0;  // for the writes that are under way
        if (!same) chunk = std::make_shared<ChunkRef>();
        chunk->grant = *grant;
        holes.erase(grant->index);
    }
}

void Layout::learn(uint32_t first, uint32_t count, const Grants& grants) {
    for (const auto& grant : grants) {
        ChunkPtr& chunk = chunks[grant->index];
        if (!chunk) chunk = std::make_shared<ChunkRef>(ChunkRef{*grant, {}});
    }
    for (uint32_t index = first; index < first + count; ++index) {
        if (!chunks.contains(index)) holes.insert(index);
    }
}

void Layout::told(const std::vector<wire::ChunkWritten>& written) {
    for (auto& [index, ref] : chunks) {
        for (const wire::ChunkWritten& one : written) {
            if (one.chunk() != ref->grant.chunk) continue;
            ref->grant.reached = std::make_unique<wire::WriteName>(one.reached());
        }
    }
}

void Held::adopt_layout(const wire::MetaReplyT& reply) {
    layout = {};
    layout.complete = reply.whole_layout || attr.size <= 16 * kChunkSize;
    layout.complete &= (attr.flags & InodeFlags::kReservesTail) == 0;
    layout.adopt(reply.grants);
}

void Held::learn_layout(const wire::GetLayoutT& asked, const wire::MetaReplyT& reply) {
    layout.learn(asked.first, asked.count, reply.grants);
    if (asked.first == 0 && std::exchange(inline_data_omitted, false))
        inline_data.assign(reply.data.begin(), reply.data.end());
}

void Held::zero_inline(uint64_t from, uint64_t to) {
    to = std::min<uint64_t>(to, inline_data.size());
    if (from >= to) return;
    std::fill_n(inline_data.begin() + static_cast<ptrdiff_t>(from), to - from, uint8_t{0});
    inline_change = {from, to};
}

void Held::written_by(const Caller& caller) {
    if ((attr.mode & (S_ISUID | S_ISGID)) == 0 || caller.keeps_set_id()) return;
    gathered.mode =
        without_set_id(gathered.mode.value_or(attr.mode) & 07777, caller.is_member(attr.gid));
}

bool Held::has_same_contents(const wire::AttrT& now) const {
    return now.data_version == attr.data_version && now.size == attr.size &&
           FileTime(now.mtime) == attr.mtime && now.is_inline == is_inline;
}

bool Held::has_same_permissions(const wire::AttrT& now) const {
    const auto same = [](uint32_t is, uint32_t was, std::optional<uint32_t> own, uint32_t bits) {
        return (is & bits) == (was & bits) || (own && (is & bits) == (*own & bits));
    };
    return same(now.mode, attr.mode, requested.mode, 07777) &&
           same(now.uid, attr.uid, requested.uid, UINT32_MAX) &&
           same(now.gid, attr.gid, requested.gid, UINT32_MAX) &&
           same(now.flags, attr.flags, requested.flags, InodeFlags::kOfChattr);
}

void Held::resized(const wire::MetaReplyT& reply) {
    size = written_end = attr.size;
    reserved_end = 0;
    mtime = attr.mtime;
    mtime_changed = false;
    cut_inline();
    adopt_layout(reply);
    layout.complete = size == 0;
}

void Held::lay_over(uint64_t unwritten_bytes, Attr* shown) const {
    shown->size = size;
    shown->flags &= ~InodeFlags::kDataPending;  // its data is here
    if (mtime_changed) shown->mtime = mtime;
    if (gathered.mode) shown->mode = (shown->mode & ~07777u) | *gathered.mode;
    shown->uid = gathered.uid.value_or(shown->uid);
    shown->gid = gathered.gid.value_or(shown->gid);
    shown->atime = gathered.atime.value_or(shown->atime);
    shown->mtime = gathered.mtime.value_or(shown->mtime);
    shown->ctime_ns = std::max(shown->ctime_ns, ctime_ns());
    // Unwritten bytes will be allocated; programs take a file with too few blocks for a sparse one.
    const uint64_t waiting = unwritten_bytes + inline_data.size();
    shown->allocated =
        std::max({shown->allocated, std::min(size, shown->allocated + waiting), reserved_end});
}

}  // namespace lumeofs::client
