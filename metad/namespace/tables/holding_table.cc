// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/tables/holding_table.h"

#include <map>
#include <utility>

namespace lumeofs::metad {

static uint64_t holding_hash(ChunkId id, bool is_member) {
    return wire::RangeDigest::hash(is_member ? id.value : ~id.value);
}

void HoldingTable::add(NodeId node, ChunkId id, bool is_member) {
    change(node, id, holding_hash(id, is_member), 1);
}

void HoldingTable::remove(NodeId node, ChunkId id, bool is_member) {
    change(node, id, holding_hash(id, is_member), -1);
}

void HoldingTable::toggle_member(NodeId node, ChunkId id) {
    change(node, id, holding_hash(id, true) ^ holding_hash(id, false), 0);
}

void HoldingTable::change(NodeId node, ChunkId id, uint64_t hash, int64_t count) {
    if (const auto last = built_to(); !node || (last && id > *last)) return;
    const uint64_t range = wire::range_of(id);
    // SQLite has no operator for exclusive or.
    late_.change(
        "INSERT INTO holding VALUES(?1,?2,?3,?4) ON CONFLICT(node, ids) DO UPDATE SET"
        " copies=copies+?3, sum=(sum|?4)&~(sum&?4)",
        node,
        range,
        count,
        hash);
    if (count < 0)
        late_.change("DELETE FROM holding WHERE node=?1 AND ids=?2 AND copies=0", node, range);
}

std::optional<wire::RangeDigest> HoldingTable::digest(NodeId node, ChunkId after, ChunkId end) {
    const bool are_whole = after < end && after.value % wire::kIdsPerRange == 0 &&
                           (end.value == UINT64_MAX || end.value % wire::kIdsPerRange == 0);
    if (!are_whole || !late_.exist() || built_to()) return std::nullopt;
    wire::RangeDigest all;
    uint32_t ranges = 0;
    late_.select(
        "SELECT copies, sum FROM holding WHERE node=?1 AND ids BETWEEN ?2 AND ?3"
        " ORDER BY ids LIMIT ?4",
        [&](const Statement::Cursor& row) {
            all.count += row.u32(0);
            all.sum ^= row.u64(1);
            ++ranges;
        },
        node,
        after.value / wire::kIdsPerRange,
        wire::range_of(end),
        wire::kCopiesPerSum + 1);
    return ranges > wire::kCopiesPerSum ? std::nullopt : std::optional(all);
}

std::optional<ChunkId> HoldingTable::built_to() {
    std::optional<ChunkId> last;
    late_.select("SELECT sum FROM holding WHERE node=0 AND ids=0",
                 [&](const Statement::Cursor& row) { last = row.id<ChunkId>(0); });
    return last;
}

std::vector<ChunkId> HoldingTable::extend(ChunkId after) {
    constexpr uint32_t kIdsPerStep = 128;
    std::vector<ChunkId> ids;
    late_.select(
        "SELECT id FROM chunk WHERE id>?1 UNION SELECT id FROM stripe WHERE id>?1"
        " ORDER BY id LIMIT ?2",
        [&](const Statement::Cursor& row) { ids.push_back(row.id<ChunkId>(0)); },
        after,
        kIdsPerStep);
    late_.change("DELETE FROM holding WHERE node=0");
    if (ids.size() == kIdsPerStep) late_.change("INSERT INTO holding VALUES(0,0,0,?1)", ids.back());
    return ids;
}

bool HoldingTable::is_consistent() {
    std::map<std::pair<uint64_t, uint64_t>, wire::RangeDigest> stored, counted;
    late_.select("SELECT * FROM holding WHERE node<>0", [&](const Statement::Cursor& row) {
        stored[{row.u64(0), row.u64(1)}] = {row.u32(2), row.u64(3)};
    });
    late_.select(
        "SELECT node, chunk, role=1 FROM chunk_node WHERE role<>4 AND node<>0 AND chunk<=?1"
        " UNION ALL SELECT node, stripe, 1 FROM shard WHERE node<>0 AND stripe<=?1",
        [&](const Statement::Cursor& row) {
            wire::RangeDigest& range = counted[{row.u64(0), wire::range_of(row.id<ChunkId>(1))}];
            ++range.count;
            range.sum ^= holding_hash(row.id<ChunkId>(1), row.flag(2));
        },
        built_to().value_or(ChunkId{INT64_MAX}));
    return stored == counted;
}

}  // namespace lumeofs::metad
