// SPDX-License-Identifier: Apache-2.0
// The part of Flusher that writes a new file to a spare chunk during its Allocate (I33).
// If the leader gives the file another chunk, the pieces are written again.
#include <algorithm>
#include <utility>

#include "client/base/layout.h"
#include "client/coherence/flusher.h"

namespace lumeofs::client {

void Flusher::begin_early_writes(const InodePtr& inode, wire::AllocateT* op) {
    Unwritten& changes = inode->unwritten;
    // A close begins to return the lease before it asks for the flush.
    const bool is_awaited =
        changes.is_awaited() || (inode->lease.returning() && inode->opens.handles() > 0);
    if (!inode->held->is_inline || inode->held->grower || op->first != 0 || op->count != 1 ||
        op->truncate_generation != 0 || !is_awaited || !meta_.roomy())
        return;
    const ChunkPtr spare = spares_.take(loop_.now(), meta_.session());
    op->spares = spares_.ask();
    if (!spare) return;
    op->spare = spare->grant.chunk;
    spare->grant.ino = inode->ino.value;
    spare->grant.index = 0;
    changes.allocation.use_spare(spare);
    for (const WriteBuffer::Piece& piece : changes.allocation.take_parked()) {
        if (!write_early(inode, piece)) changes.allocation.park(piece);
    }
}

bool Flusher::write_early(const InodePtr& inode, const WriteBuffer::Piece& piece) {
    const ChunkPtr spare = inode->unwritten.allocation.spare();
    if (!spare || chunk_index(piece.offset) != 0) return false;
    const auto answered = [=, this](const Result<WriteName>& reached) {
        Allocation& allocation = inode->unwritten.allocation;
        if (allocation.spare() == spare) return allocation.spare_written({piece, reached});
        finish_early_write(inode, spare, {piece, reached});
    };
    chunks_.write(
        {inode->ino, inode->opens.writing_user()}, spare, piece.offset, piece.data, answered);
    return true;
}

EarlyWrites Flusher::end_early_writes(const InodePtr& inode, const MetaAnswer& answer) {
    Unwritten& changes = inode->unwritten;
    if (!changes.allocation.spare()) return {};
    const auto& grants = answer.reply.grants;
    const bool is_taken = answer.status.is_ok() && inode->held && !grants.empty() &&
                          grants.front()->chunk == changes.allocation.spare()->grant.chunk;
    if (is_taken) {
        inode->held->layout.chunks[0] = changes.allocation.spare();
        return changes.allocation.end_spare();
    }
    spares_.clear();
    chunks_.fail_writes(inode->ino);
    for (const EarlyWrites::Answered& one : changes.allocation.end_spare().answered)
        changes.allocation.park(one.piece);
    return {};
}

void Flusher::finish_early_write(const InodePtr& inode,
                                 const ChunkPtr& spare,
                                 const EarlyWrites::Answered& write) {
    if (inode->lease.reclaiming()) return;  // suspended
    const auto& [piece, reached] = write;
    const bool is_in_file = writable_chunk(*inode, piece.offset, piece.data.size()) == spare;
    const bool counts = reached.is_ok() && is_in_file;
    if (counts) inode->unwritten.chunks.reached(*spare, *reached);
    if (counts || !inode->live_held() || reached.code() == Errc::no_session)
        return piece_done(inode, piece, reached.status());
    send_piece(inode, piece);
}

}  // namespace lumeofs::client
