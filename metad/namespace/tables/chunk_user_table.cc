// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/tables/chunk_user_table.h"

namespace lumeofs::metad {

void ChunkUserTable::insert(ChunkId chunk, Piece piece) {
    late_.change(
        "INSERT OR IGNORE INTO chunk_user VALUES(?1,?2,?3)", chunk, piece.ino, piece.index);
}

void ChunkUserTable::remove(ChunkId chunk, Piece piece) {
    late_.change("DELETE FROM chunk_user WHERE chunk=?1 AND ino=?2 AND idx=?3",
                 chunk,
                 piece.ino,
                 piece.index);
}

std::vector<Piece> ChunkUserTable::page(ChunkId chunk, Piece after, uint32_t limit) {
    std::vector<Piece> found;
    late_.select(
        "SELECT ino, idx FROM chunk_user WHERE chunk=?1 AND (ino, idx)>(?2, ?3)"
        " ORDER BY ino, idx LIMIT ?4",
        [&](const Statement::Cursor& row) {
            found.push_back({row.id<InodeId>(0), row.u32(1)});
        },
        chunk,
        after.ino,
        after.index,
        limit);
    return found;
}

std::optional<Piece> ChunkUserTable::indexed_to() {
    const std::vector<Piece> mark = page({}, {}, 1);
    return mark.empty() ? std::nullopt : std::optional(mark.front());
}

void ChunkUserTable::index_after(Piece after) {
    constexpr uint32_t kRowsPerStep = 256;
    remove({}, after);
    uint32_t rows = 0;
    const auto add = [&](const Statement::Cursor& row) {
        const Piece piece{row.id<InodeId>(1), row.u32(2)};
        insert(row.id<ChunkId>(0), piece);
        if (++rows == kRowsPerStep) insert({}, piece);
    };
    late_.select(
        "SELECT chunk, ino, idx FROM map WHERE (ino, idx)>(?1, ?2) ORDER BY ino, idx LIMIT ?3",
        add,
        after.ino,
        after.index,
        kRowsPerStep);
}

}  // namespace lumeofs::metad
