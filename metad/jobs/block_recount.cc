// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/block_recount.h"

#include <algorithm>
#include <utility>

#include "common/base/inode_flags.h"
#include "common/wire/write_name.h"
#include "metad/admin/office.h"
#include "metad/service/sessions/session_service.h"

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

void BlockRecount::tick(Office& at) {
    for (const InodeId ino : at.parts.sessions.take_interrupted()) {
        if (at.leader.format() >= 2) files_.push_back({ino});
    }
    if (busy_in_ != at.leader.term) count_next(at);
}

void BlockRecount::count_next(Office& at) {
    Leader& leader = at.leader;
    busy_in_ = files_.empty() ? Term{} : leader.term;
    if (files_.empty()) return;
    File file = files_.front();
    files_.pop_front();
    wire::MetaReplyT layout = leader.state.layout(file.ino, file.index, 1, {}, false);
    if (layout.grants.empty())  // a hole, or the end
        layout = leader.state.layout(file.ino, file.index, UINT32_MAX - file.index, {}, false);
    if (static_cast<Errc>(layout.errc) == Errc::unavailable ||
        !at.parts.sessions.data_settled(file.ino))
        return retry_later(file);
    if (!layout.attr || layout.grants.empty())
        return leader.loop.post(leader.guarded([this, &at] { count_next(at); }));
    const wire::ChunkGrantT& piece = *layout.grants.front();
    file.index = piece.index;
    const ChunkRow chunk = leader.state.chunk(ChunkId{piece.chunk}).value_or(ChunkRow());
    const uint64_t length = counted_length(*layout.attr, piece, chunk);
    if (length == 0) return proceed(at, file);
    const auto counted = [=, this, &at, recorded = piece.blocks](const ApiAnswer& answer) {
        if (!answer.is_ok() && answer.status != 404) return retry_later(file);
        const auto blocks = static_cast<uint32_t>(
            std::min<uint64_t>(answer.json["blocks"].number(), kBlocksPerChunk));
        if (!answer.is_ok() || blocks == recorded) return proceed(at, file);
        correct(
            at, file, {file.ino.value, chunk.id.value, to_wire(chunk.reached), file.index, blocks});
    };
    at.here.asker.ask(leader.state.node(chunk.members.front()).value_or(NodeRow()).address,
                      {"GET", "/login/blocks/" + chunk.id.to_string(), {{"length", length}}},
                      kRpcTimeout,
                      leader.guarded(counted));
}

void BlockRecount::correct(Office& at, File file, const wire::Recount& count) {
    Leader& leader = at.leader;
    leader.readers.block(file.ino);
    leader.readers.recall_others({}, file.ino, leader.loop.now(), [=, this, &at] {
        wire::ApplyTakeT command;
        command.recounted = std::make_unique<wire::Recount>(count);
        wire::CommandOpUnion op;
        op.Set(std::move(command));
        at.leader.propose(std::move(op), [=, this, &at](const Result<wire::MetaReplyT>& reply) {
            at.leader.readers.unblock(file.ino);
            reply ? proceed(at, file) : retry_later(file);
        });
    });
}

// Files take turns, so that a huge one delays no other. The pause bounds the leader's load.
void BlockRecount::proceed(Office& at, const File& file) {
    if (file.index < UINT32_MAX - 1) files_.push_back({file.ino, file.index + 1});
    at.leader.loop.after(kPurgeEvery, at.leader.guarded([this, &at] { count_next(at); }));
}

void BlockRecount::retry_later(File file) {
    if (++file.failures < kRecountFailuresMax) files_.push_back(file);
    busy_in_ = {};
}

}  // namespace lumeofs::metad
