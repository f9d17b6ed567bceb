// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/tables/due_table.h"

namespace lumeofs::metad {

static DueRow read_due(const Statement::Cursor& row) {
    return {row.id<ChunkId>(0),
            static_cast<Due>(row.u32(1)),
            row.i64(2),
            row.u32(3),
            row.u64(4),
            {row.u64(5)}};
}

std::optional<DueRow> DueTable::load(ChunkId chunk) {
    std::optional<DueRow> found;
    const auto read = [&](const Statement::Cursor& row) { found = read_due(row); };
    late_.select("SELECT * FROM due_chunk WHERE chunk=?1", read, chunk);
    return found;
}

void DueTable::replace(const std::optional<DueRow>& before, const DueRow& after) {
    if (before) {
        late_.change("DELETE FROM due_chunk WHERE chunk=?1", before->chunk);
        count(*before, -1);
    }
    if (after.reason == Due::none) return;
    late_.change("INSERT INTO due_chunk VALUES(?1,?2,?3,?4,?5,?6)",
                 after.chunk,
                 static_cast<uint32_t>(after.reason),
                 after.at,
                 after.misplaced,
                 after.stamp,
                 after.storage_class.value);
    count(after, 1);
}

void DueTable::count(const DueRow& row, int64_t change) {
    late_.change(
        "INSERT INTO due_count VALUES(?1,?2,?3) ON CONFLICT DO UPDATE SET chunks=chunks+?3",
        static_cast<uint32_t>(row.reason),
        row.storage_class.value,
        change);
}

std::vector<DueRow> DueTable::page(const DueRow& after, Nanos until, uint32_t limit) {
    std::vector<DueRow> found;
    late_.select(
        "SELECT * FROM due_chunk INDEXED BY due_order WHERE reason=?1 AND (at, chunk)>(?2, ?3)"
        " AND at<=?4 ORDER BY at, chunk LIMIT ?5",
        [&](const Statement::Cursor& row) { found.push_back(read_due(row)); },
        static_cast<uint32_t>(after.reason),
        after.at,
        after.chunk,
        until,
        limit);
    return found;
}

DueCounts DueTable::counts() {
    DueCounts found;
    late_.select("SELECT * FROM due_count WHERE chunks>0", [&](const Statement::Cursor& row) {
        found[{static_cast<Due>(row.u32(0)), StorageClass{row.u64(1)}}] = row.u64(2);
    });
    return found;
}

std::optional<DueWalk> DueTable::newest_walk() {
    std::optional<DueWalk> found;
    late_.select("SELECT * FROM due_walk ORDER BY stamp DESC, ino DESC LIMIT 1",
                 [&](const Statement::Cursor& row) {
                     found = DueWalk{row.id<InodeId>(0), row.u64(1), row.u64(2), row.u64(3)};
                 });
    return found;
}

bool DueTable::has_walk(InodeId ino) {
    bool found = false;
    late_.select(
        "SELECT 1 FROM due_walk WHERE ino=?1",
        [&](const Statement::Cursor&) { found = true; },
        ino);
    return found;
}

void DueTable::save_walk(const DueWalk& walk) {
    late_.change("INSERT OR REPLACE INTO due_walk VALUES(?1,?2,?3,?4)",
                 walk.ino,
                 walk.stamp,
                 walk.position,
                 walk.died);
}

void DueTable::end_walk(InodeId ino) { late_.change("DELETE FROM due_walk WHERE ino=?1", ino); }

std::map<NodeId, uint64_t> DueTable::layouts() {
    std::map<NodeId, uint64_t> found;
    late_.select("SELECT node, layout FROM due_node",
                 [&](const Statement::Cursor& row) { found[row.id<NodeId>(0)] = row.u64(1); });
    return found;
}

// The first layout needs no walk: it is stored before any class is confirmed.
void DueTable::set_layout(NodeId node, uint64_t layout) {
    late_.change(
        "INSERT INTO due_node VALUES(?1,?2,-1) ON CONFLICT DO UPDATE SET layout=?2, position=0",
        node,
        layout);
}

std::optional<std::pair<NodeId, ChunkId>> DueTable::node_walk() {
    std::optional<std::pair<NodeId, ChunkId>> found;
    late_.select(
        "SELECT node, position FROM due_node WHERE position>=0 ORDER BY position, node LIMIT 1",
        [&](const Statement::Cursor& row) {
            found.emplace(row.id<NodeId>(0), row.id<ChunkId>(1));
        });
    return found;
}

void DueTable::advance_node_walk(NodeId node, std::optional<ChunkId> last) {
    late_.change("UPDATE due_node SET position=?2 WHERE node=?1",
                 node,
                 last ? static_cast<int64_t>(last->value) : int64_t{-1});
}

void CopyTally::add(ChunkId chunk, uint64_t copies, int64_t change) {
    if (copies == 0 || counted_to().value_or(chunk) < chunk) return;
    late_.change("INSERT INTO copy_tally VALUES(?1,?2) ON CONFLICT DO UPDATE SET chunks=chunks+?2",
                 copies,
                 change);
}

std::optional<size_t> CopyTally::fewest() {
    if (!late_.exist() || counted_to()) return std::nullopt;
    size_t found = kMaxReplicas;
    late_.select("SELECT copies FROM copy_tally WHERE chunks>0 ORDER BY copies LIMIT 1",
                 [&](const Statement::Cursor& row) { found = row.u32(0); });
    return found;
}

size_t CopyTally::most() {
    size_t found = 0;
    late_.select("SELECT copies FROM copy_tally WHERE chunks>0 ORDER BY copies DESC LIMIT 1",
                 [&](const Statement::Cursor& row) { found = row.u32(0); });
    return found;
}

std::optional<ChunkId> CopyTally::counted_to() {
    std::optional<ChunkId> found;
    late_.select("SELECT chunks FROM copy_tally WHERE copies=0",
                 [&](const Statement::Cursor& row) { found = row.id<ChunkId>(0); });
    return found;
}

void CopyTally::set_counted_to(std::optional<ChunkId> last) {
    late_.change("DELETE FROM copy_tally WHERE copies=0");
    if (last) late_.change("INSERT INTO copy_tally VALUES(0,?1)", *last);
}

}  // namespace lumeofs::metad
