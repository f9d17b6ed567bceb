// SPDX-License-Identifier: Apache-2.0
// The chunk map (which chunk is piece n of a file), the chunks' configurations, which node has
// which chunk, copies that must go, and ranges of the map that wait for a clean-up: rows only, no
// policy.
//
// A map row belongs to a range of a clean-up entry if its index is inside and it was born before
// the entry's stamp (both log indices): so a truncate hides any number of rows in O(1) [40], and
// rows made later in the same place are not hidden.
//
// Packed columns of a chunk, all u64: members, absent: nodes; marks: epoch, truncate_to for each;
// reached: epoch, incarnation, sequence, or empty.
// From cluster format 2 on, a chunk's family follows its `member_count` members, and chunk_node
// indexes it with role 4 under the complement of the family's ID. From format 3 on, a storage class
// may follow the family, which is then stored even if it is 0.
// single-thread: the metad loop.
#pragma once

#include <optional>
#include <vector>

#include "common/wire/holdings.h"
#include "metad/namespace/sqlite/db.h"
#include "metad/namespace/tables/chunk_user_table.h"
#include "metad/namespace/tables/recent_rows.h"
#include "metad/namespace/tables/rows.h"
#include "metad/namespace/tables/stripe_table.h"

namespace lumeofs::metad {

struct MapRow {
    InodeId ino;
    uint32_t index = 0;
    ChunkId chunk;
    uint64_t valid_to = kChunkSize;  // shows bytes [0, valid_to) of the chunk [42]
    uint64_t born = 0;
    uint32_t blocks = 0;  // that the chunk takes: as its writer has said, or at most
};

// Further conditions on the map rows `m` follow.
#define LFS_BLOCKS_OF_LIVE_ROWS                                                             \
    "SELECT coalesce(sum(m.blocks),0) FROM map m WHERE NOT EXISTS (SELECT 1 FROM cleanup k" \
    " WHERE k.kind=1 AND k.ino=m.ino AND m.idx BETWEEN k.first AND k.last AND m.born<k.stamp)"

class MapTable {
public:
    static constexpr const char* kCreate =
        "CREATE TABLE map(ino INTEGER, idx INTEGER, chunk INTEGER, valid_to INTEGER,"
        " born INTEGER, blocks INTEGER, PRIMARY KEY(ino, idx)) WITHOUT ROWID";
    MapTable(Db& db, ChunkUserTable& users);
    std::optional<MapRow> load(InodeId ino, uint32_t index);
    // Ascending, [first, last], born before `born_before`.
    std::vector<MapRow> range(
        InodeId ino, uint32_t first, uint32_t last, uint64_t born_before, uint32_t limit);
    uint64_t live_blocks(InodeId ino,
                         uint32_t first,
                         uint32_t last);  // of rows that are not hidden
    void save(const MapRow& row);
    void remove(InodeId ino, uint32_t index);

private:
    ChunkUserTable& users_;
    Statement select_;
    Statement range_;
    Statement blocks_;
    Statement replace_;
    Statement delete_;
    RecentRows<MapRow, kRecentChunksMax> recent_;
};

// ChunkRow without `length`, which its owner's size gives.
class ChunkTable {
public:
    static constexpr const char* kCreate =
        "CREATE TABLE chunk(id INTEGER PRIMARY KEY, epoch INTEGER, state INTEGER, members BLOB,"
        " member_count INTEGER,"
        " joiner INTEGER, absent BLOB, marks BLOB, wanted INTEGER, owner INTEGER, idx INTEGER,"
        " refs INTEGER, reached BLOB, went_on INTEGER, origin INTEGER DEFAULT 0,"
        " origin_to INTEGER DEFAULT 0, kept INTEGER DEFAULT 0);"
        "CREATE INDEX chunk_short ON chunk(member_count, id) WHERE member_count < wanted;"
        // 16 bytes a mark: chunks with at least kMarksToTrim of them
        "CREATE INDEX chunk_marked ON chunk(length(marks), id) WHERE length(marks) >= 64;"
        // role: 1 member, 2 joiner, 3 absent
        "CREATE TABLE chunk_node(node INTEGER, chunk INTEGER, role INTEGER, PRIMARY KEY(node,"
        " chunk)) WITHOUT ROWID;"
        "CREATE INDEX chunk_absent ON chunk_node(node, chunk) WHERE role=3";
    static constexpr const char* kCreateOverfull =
        "CREATE INDEX chunk_overfull ON chunk(id) WHERE wanted < member_count + (joiner<>0)";
    ChunkTable(Db& db,
               DueTable& due,
               CopyTally& tally,
               HoldingTable& holdings,
               Totals& totals,
               StripeTable& stripes);
    std::optional<ChunkRow> load(ChunkId id);
    void insert(const ChunkRow& row);
    void update(const ChunkRow& before, const ChunkRow& after);
    void set_reached(ChunkId id, const WriteName& reached);  // with each commit: touches no index
    void remove(const ChunkRow& row);
    std::vector<ChunkRow> page(ChunkId after, uint32_t limit);
    std::vector<ChunkRow> page_of_node(NodeId node, ChunkId after, uint32_t limit);
    std::vector<AbsentCopy> page_absent(NodeId node, ChunkId after, uint32_t limit);
    std::vector<AbsentCopy> page_written_off(NodeId node,
                                             ChunkId after,
                                             ChunkId last,
                                             uint32_t limit);
    std::vector<ChunkRow> relatives(const ChunkRow& row, uint32_t per_side);
    // The chunks that snapshots hold for a piece, oldest first, each with its newest snapshot.
    std::vector<std::pair<ChunkId, uint64_t>> old_versions(InodeId ino, uint32_t index);
    std::vector<ChunkRow> page_short(uint32_t members, ChunkId after, uint32_t limit);
    std::vector<ChunkRow> page_overfull(ChunkId after, uint32_t limit);
    std::vector<ChunkRow> page_marked(size_t marks, ChunkId after, uint32_t limit);
    std::optional<wire::Holdings> holdings(NodeId node, ChunkId after, ChunkId end, uint32_t count);
    void build_holdings(ChunkId after);  // one step: see holding_table.h

private:
    std::vector<ChunkRow> collect(Statement::Cursor cursor);
    void note_change(const ChunkRow& before, const ChunkRow& after);

    DueTable& due_;
    CopyTally& tally_;
    HoldingTable& holdings_;
    Totals& totals_;
    StripeTable& stripes_;
    Statement select_;
    Statement insert_;
    Statement update_;
    Statement reach_;
    Statement delete_;
    Statement page_;
    Statement page_of_node_;
    Statement page_absent_;
    Statement page_written_off_;
    Statement older_relatives_;
    Statement old_versions_;
    Statement page_short_;
    Statement page_overfull_;
    Statement page_marked_;
    Statement roles_of_node_;
    Statement put_node_;
    Statement delete_node_;
    RecentRows<ChunkRow, kRecentChunksMax> recent_;
};

class GarbageTable {
public:
    static constexpr const char* kCreate =
        "CREATE TABLE garbage(node INTEGER, chunk INTEGER, epoch INTEGER, PRIMARY KEY(node,"
        " chunk)) WITHOUT ROWID;"
        "CREATE INDEX garbage_chunk ON garbage(chunk)";
    GarbageTable(Db& db, Totals& totals);
    void insert(const GarbageRow& row);  // or raises the epoch of the one that is there
    bool remove(NodeId node, ChunkId chunk);
    std::optional<GarbageRow> load(NodeId node, ChunkId chunk);
    bool contains(ChunkId chunk);
    std::vector<GarbageRow> page(NodeId node, ChunkId after, uint32_t limit);

private:
    Totals& totals_;
    Statement select_;
    Statement replace_;
    Statement delete_;
    Statement contains_;
    Statement page_;
};

enum class CleanupKind : uint8_t { map_range = 1, xattrs = 2 };

struct CleanupRow {
    uint64_t number = 0;
    CleanupKind kind = CleanupKind::map_range;
    InodeId ino;
    uint32_t first = 0;
    uint32_t last = 0;
    uint64_t stamp = 0;
};

class CleanupTable {
public:
    static constexpr const char* kCreate =
        "CREATE TABLE cleanup(number INTEGER PRIMARY KEY, kind INTEGER, ino INTEGER,"
        " first INTEGER, last INTEGER, stamp INTEGER);"
        "CREATE INDEX cleanup_ino ON cleanup(ino)";
    explicit CleanupTable(Db& db);
    std::optional<CleanupRow> first();
    // Is there an entry that hides this row?
    bool hides(const MapRow& row);
    void insert(const CleanupRow& row);
    void remove(uint64_t number);

private:
    Statement first_;
    Statement hides_;
    Statement insert_;
    Statement delete_;
};

}  // namespace lumeofs::metad
