// SPDX-License-Identifier: Apache-2.0
// Grants of the chunks that a file has in a range.
#include <algorithm>

#include "metad/namespace/apply/replies.h"
#include "metad/namespace/files/file_data.h"
#include "metad/namespace/files/names.h"
#include "metad/namespace/ops/op.h"
#include "metad/namespace/reads/state_reads.h"

namespace lumeofs::metad {

uint32_t grants_per_reply(uint32_t limit) {
    return limit == 0 ? kMaxGrantsPerReply : std::min(limit, kMaxGrantsPerReply);
}

Reply get_layout(Tables& t,
                 InodeId ino,
                 uint32_t first,
                 uint32_t count,
                 SessionId session,
                 bool writable,
                 uint32_t limit) {
    InodeRow row;
    if (Errc e = load_regular(t, ino, &row); e != Errc::ok) return reply_error(e);
    if (tail_uncut(t, ino)) return reply_error(Errc::unavailable);
    Reply reply = reply_attr(row);
    const std::optional<GrowerRow> grower = t.growers.load(ino);
    const bool is_grower = grower && grower->session == session;
    if (row.is_inline) {
        if (row.size > 0) reply.data = t.inline_data.load(ino);
        reply.data.resize(static_cast<size_t>(std::min(row.size, kInlineMax)), 0);
        if (!is_grower) return reply;  // chunks of a move-out are its mover's only
    }
    if (count == 0) return reply;
    const uint64_t last = std::min<uint64_t>(uint64_t{first} + count - 1, kLastChunkIndex);
    uint32_t next = 0;
    for (const MapRow& map :
         live_range(t, row, first, static_cast<uint32_t>(last), grants_per_reply(limit), &next)) {
        const std::optional<ChunkRow> chunk = t.chunks.load(map.chunk);
        if (!chunk) return reply_error(Errc::io);
        reply.grants.push_back(std::make_unique<wire::ChunkGrantT>(
            make_grant(t, row, map, *chunk, session, writable, is_grower)));
        // The new writer may read up to its own writes before its Allocate has cut the tail [7].
        uint64_t& valid_to = reply.grants.back()->valid_to;
        if (writable && grower && !is_grower)
            valid_to = std::min(valid_to, bytes_below(row.size, map.index));
    }
    reply.next_index = next;
    return reply;
}

}  // namespace lumeofs::metad
