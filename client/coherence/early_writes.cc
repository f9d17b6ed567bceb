// SPDX-License-Identifier: Apache-2.0
// The part of Flusher that writes a new file to a spare chunk during its Allocate (I33).
// If the leader gives the file another chunk, the pieces are written again.
#include <algorithm>
#include <utility>

#include "client/base/layout.h"
#include "client/coherence/flusher.h"
#include "common/base/planted_bug.h"

namespace lumeofs::client {

void Flusher::begin_early_writes(const InodePtr& inode, wire::AllocateT* op) {
    Unwritten& changes = inode->unwritten;
    if (!inode->held->is_inline || inode->held->grower || op->first != 0 || op->count != 1 ||
        op->truncate_generation != 0 || changes.jobs.empty() || !meta_.roomy())
        return;
    const ChunkPtr spare = spares_.take(loop_.now(), meta_.session());
    op->spares = spares_.ask();
    if (!spare) return;
    op->spare = spare->grant.chunk;
    spare->grant.ino = inode->ino.value;
    spare->grant.index = 0;
    changes.early.chunk = spare;
    for (const WriteBuffer::Piece& piece : std::exchange(changes.parked, {})) {
        if (!write_early(inode, piece)) changes.parked.push_back(piece);
    }
}

bool Flusher::write_early(const InodePtr& inode, const WriteBuffer::Piece& piece) {
    const ChunkPtr spare = inode->unwritten.early.chunk;
    if (!spare || chunk_index(piece.offset) != 0) return false;
    const auto answered = [=, this](const Result<WriteName>& reached) {
        EarlyWrites& early = inode->unwritten.early;
        if (early.chunk == spare) return early.answered.push_back({piece, reached});
        finish_early_write(inode, spare, {piece, reached});
    };
    chunks_.write(inode->ino, spare, piece.offset, piece.data, answered);
    return true;
}

EarlyWrites Flusher::end_early_writes(const InodePtr& inode, const MetaAnswer& answer) {
    Unwritten& changes = inode->unwritten;
    if (!changes.early.chunk) return {};
    const auto& grants = answer.reply.grants;
    const bool is_taken = answer.status.is_ok() && inode->held && !grants.empty() &&
                          grants.front()->chunk == changes.early.chunk->grant.chunk;
    if (is_taken) {
        inode->held->layout.chunks[0] = changes.early.chunk;
        return std::exchange(changes.early, {});
    }
    if (planted_bug("client.spare_trusted")) return std::exchange(changes.early, {});
    spares_.clear();
    chunks_.fail_writes(inode->ino);
    for (const EarlyWrites::Answered& one : std::exchange(changes.early, {}).answered)
        changes.parked.push_back(one.piece);
    return {};
}

void Flusher::finish_early_write(const InodePtr& inode,
                                 const ChunkPtr& spare,
                                 const EarlyWrites::Answered& write) {
    if (inode->reclaim != Reclaim::none) return;  // suspended
    const auto& [piece, reached] = write;
    const bool is_in_file = writable_chunk(*inode, piece.offset, piece.data.size()) == spare ||
                            planted_bug("client.spare_trusted");
    const bool counts = reached.is_ok() && is_in_file;
    if (counts) inode->unwritten.reached(*spare, *reached);
    if (counts || inode->lost || !inode->held || reached.code() == Errc::no_session)
        return piece_done(inode, piece, reached.status());
    send_piece(inode, piece);
}

}  // namespace lumeofs::client
