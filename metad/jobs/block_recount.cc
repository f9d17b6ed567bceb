// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/block_recount.h"

#include <algorithm>
#include <utility>

#include "common/base/inode_flags.h"
#include "common/wire/write_name.h"
#include "metad/jobs/base/chunkd_queries.h"
#include "metad/sessions/session_service.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kRecountFailuresMax = 600;

// The bytes of the piece whose blocks count; 0 if its count is to stay.
uint64_t counted_length(const wire::AttrT& file,
                        const wire::ChunkGrantT& piece,
                        const ChunkRow& chunk) {
    const uint64_t start = piece.index * kChunkSize;
    if (chunk.members.empty() || chunk.origin || file.size <= start) return 0;
    const uint64_t length = std::min(file.size - start, piece.valid_to);
    return length < kChunkSize && (file.flags & InodeFlags::kReservesTail) != 0 ? 0 : length;
}

}  // namespace

void BlockRecount::tick() {
    for (const InodeId ino : sessions_.fencing().take_interrupted())
        backlog_.files.push_back({ino});
    if (backlog_.busy_in != leader_.term) count_next();
}

void BlockRecount::count_next() {
    backlog_.busy_in = backlog_.files.empty() ? Term{} : leader_.term;
    if (backlog_.files.empty()) return;
    File file = backlog_.files.front();
    backlog_.files.pop_front();
    wire::MetaReplyT layout = leader_.state.layout(file.ino, file.index, 1, {}, false);
    if (layout.grants.empty())  // a hole, or the end
        layout = leader_.state.layout(file.ino, file.index, UINT32_MAX - file.index, {}, false);
    if (static_cast<Errc>(layout.errc) == Errc::unavailable ||
        !sessions_.fencing().data_settled(file.ino))
        return retry_later(file);
    if (!layout.attr || layout.grants.empty())
        return leader_.loop.post(leader_.guarded([this] { count_next(); }));
    const wire::ChunkGrantT& piece = *layout.grants.front();
    file.index = piece.index;
    const ChunkRow chunk = leader_.state.chunk(ChunkId{piece.chunk}).value_or(ChunkRow());
    const uint64_t length = counted_length(*layout.attr, piece, chunk);
    if (length == 0) return proceed(file);
    const auto counted = [=, this, recorded = piece.blocks](const ApiAnswer& answer) {
        const Result<BlockCountReply> count = parse_block_count(answer);
        if (!count) return retry_later(file);
        const uint32_t blocks = count->blocks.value_or(recorded);
        if (blocks == recorded) return proceed(file);
        correct(file, {file.ino.value, chunk.id.value, to_wire(chunk.reached), file.index, blocks});
    };
    asker_.ask(leader_.state.node(chunk.members.front()).value_or(NodeRow()).address,
               block_count_query(chunk.id, length),
               kRpcTimeout,
               leader_.guarded(counted));
}

void BlockRecount::correct(File file, const wire::Recount& count) {
    leader_.clients.readers.block(file.ino);
    leader_.clients.readers.recall_others({}, file.ino, leader_.loop.now(), [=, this] {
        wire::ApplyTakeT command;
        command.recounted = std::make_unique<wire::Recount>(count);
        wire::CommandOpUnion op;
        op.Set(std::move(command));
        leader_.propose(std::move(op), [=, this](const Result<wire::MetaReplyT>& reply) {
            leader_.clients.readers.unblock(file.ino);
            reply ? proceed(file) : retry_later(file);
        });
    });
}

// Files take turns, so that a huge one delays no other. The pause bounds the leader's load.
void BlockRecount::proceed(const File& file) {
    if (file.index < UINT32_MAX - 1) backlog_.files.push_back({file.ino, file.index + 1});
    leader_.loop.after(kPurgeEvery, leader_.guarded([this] { count_next(); }));
}

void BlockRecount::retry_later(File file) {
    if (++file.failures < kRecountFailuresMax) backlog_.files.push_back(file);
    backlog_.busy_in = {};
}

}  // namespace lumeofs::metad
