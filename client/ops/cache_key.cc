// SPDX-License-Identifier: Apache-2.0
#include "client/ops/cache_key.h"

#include <array>

#include "client/base/layout.h"
#include "common/base/planted_bug.h"

namespace lumeofs::client {

std::optional<CacheKey> cache_key(const MetaClient& meta, const Inode& inode, uint64_t offset) {
    const std::optional<PageVersion> version = inode.clean_version();
    if (!version || offset >= version->size || inode.is_lost() || !meta.lease_valid() ||
        inode.lease.mode() != wire::LeaseMode::read || inode.lease.releasing())
        return std::nullopt;
    const Held& held = *inode.held;
    if ((held.attr.flags & InodeFlags::kOverwriting) != 0 &&
        !planted_bug("client.cache_ignores_overwriting"))
        return std::nullopt;
    InodeId ino = inode.ino;
    if (ViewNumbers::is_view(ino)) {
        // No lease protects a file in the trash, and the handle of a view outlives its session.
        const Seen seen = meta.views.find(ino).value_or(Seen());
        if (!wire::is_snapshot(seen.view) || held.view_session != meta.session())
            return std::nullopt;
        ino = seen.ino;
    }
    const auto chunk = held.layout.chunks.find(chunk_index(offset));
    if (chunk == held.layout.chunks.end()) return std::nullopt;
    // A chunk that is frozen becomes valid only up to the file's end, which changes no byte.
    const uint64_t valid_to = chunk->second->grant.valid_to;
    const bool hides_bytes = chunk->first * kChunkSize + valid_to < version->size;
    const std::array<uint64_t, 10> identity{
        meta.hello().cluster_id_high,
        meta.hello().cluster_id_low,
        meta.group(),
        planted_bug("client.cache_ignores_generation") ? 0 : meta.session() >> kCounterBits,
        ino.value,
        static_cast<uint64_t>(held.attr.btime_ns),
        planted_bug("client.cache_ignores_version") ? 0 : version->rewrites,
        chunk->first,
        chunk->second->grant.chunk,
        hides_bytes ? valid_to : kChunkSize};
    return CacheKey::of({reinterpret_cast<const uint8_t*>(identity.data()), sizeof identity});
}

}  // namespace lumeofs::client
