// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/tables/crowding_table.h"

namespace lumeofs::metad {

CrowdingEntry CrowdingTable::load(ChunkId chunk) {
    CrowdingEntry found;
    const auto read = [&](const Statement::Cursor& row) {
        found = {row.u32(0) != 0, row.u32(1) != 0};
    };
    late_.select("SELECT spreadable, exposed FROM crowded_chunk WHERE chunk=?1", read, chunk);
    return found;
}

void CrowdingTable::save(ChunkId chunk, const CrowdingEntry& entry) {
    const CrowdingEntry old = load(chunk);
    if (entry == old) return;
    late_.change("DELETE FROM crowded_chunk WHERE chunk=?1", chunk);
    if (entry != CrowdingEntry()) {
        late_.change("INSERT INTO crowded_chunk VALUES(?1,?2,?3)",
                     chunk,
                     int64_t{entry.is_spreadable},
                     int64_t{entry.is_exposed});
    }
    late_.change("UPDATE crowding SET spreadable=spreadable+?1, exposed=exposed+?2",
                 int64_t{entry.is_spreadable} - int64_t{old.is_spreadable},
                 int64_t{entry.is_exposed} - int64_t{old.is_exposed});
}

std::vector<ChunkId> CrowdingTable::spreadable(ChunkId after, uint32_t limit) {
    std::vector<ChunkId> found;
    late_.select(
        "SELECT chunk FROM crowded_chunk INDEXED BY crowded_spreadable"
        " WHERE spreadable=1 AND chunk>?1 ORDER BY chunk LIMIT ?2",
        [&](const Statement::Cursor& row) { found.push_back(row.id<ChunkId>(0)); },
        after,
        limit);
    return found;
}

CrowdingSummary CrowdingTable::summary() {
    CrowdingSummary found;
    late_.select("SELECT spreadable, exposed, digest, position FROM crowding",
                 [&](const Statement::Cursor& row) {
                     found = {row.u64(0), row.u64(1), row.u64(2)};
                     if (row.i64(3) >= 0) found.walked_to = row.id<ChunkId>(3);
                 });
    return found;
}

void CrowdingTable::save_walk(uint64_t digest, std::optional<ChunkId> walked_to) {
    late_.change(
        "INSERT INTO crowding VALUES(0,0,0,?1,?2) ON CONFLICT DO UPDATE SET digest=?1, position=?2",
        digest,
        walked_to ? static_cast<int64_t>(walked_to->value) : int64_t{-1});
}

}  // namespace lumeofs::metad
