// SPDX-License-Identifier: Apache-2.0
// DueTable: the rows of the queue of due chunks (due_queue.h), and their counts by reason.
// CopyTally: how many chunks are to have each number of copies.
// single-thread: the metad loop.
#pragma once

#include <optional>
#include <vector>

#include "metad/namespace/tables/due_row.h"
#include "metad/namespace/tables/late_tables.h"

namespace lumeofs::metad {

// The changes of the running command. Tables note them, so that no operation can forget one.
struct ChangeNotes {
    enum class Kind : uint8_t { other, written, first_written, reclassified };
    struct Resize {
        InodeId ino;
        uint64_t from = 0, to = 0;
    };
    std::vector<std::pair<ChunkId, Kind>> chunks;
    // With the former parent. 0: its policy may have changed in another way.
    std::vector<std::pair<InodeId, InodeId>> inodes;
    std::vector<Resize> resized;
    std::vector<ChunkId> placed;  // created, deleted, moved, or to have another number of copies
};

// A directory or file whose chunks are still to be compared with their policy.
struct DueWalk {
    InodeId ino;
    uint64_t stamp = 0;
    uint64_t position = 0;  // the last cookie, or chunk index
    uint64_t died = 0;      // of the last version at that index
};

class DueTable {
public:
    explicit DueTable(LateTables& late) : late_(late) {}

    std::optional<DueRow> load(ChunkId chunk);
    void replace(const std::optional<DueRow>& before, const DueRow& after);  // Due::none removes
    // Those with the reason of `after` that follow it, by time and chunk.
    std::vector<DueRow> page(const DueRow& after, Nanos until, uint32_t limit);
    DueCounts counts();

    std::optional<DueWalk> newest_walk();
    bool has_walk(InodeId ino);
    void save_walk(const DueWalk& walk);
    void end_walk(InodeId ino);

    // A chunkd's layout, and the last of its chunks that was marked since that changed.
    std::map<NodeId, uint64_t> layouts();
    void set_layout(NodeId node, uint64_t layout);
    std::optional<std::pair<NodeId, ChunkId>> node_walk();
    void advance_node_walk(NodeId node, std::optional<ChunkId> last);

    ChangeNotes notes;

private:
    void count(const DueRow& row, int64_t change);

    LateTables& late_;
};

// Older chunks are counted in bounded steps. Meanwhile the row for 0 copies names the last one.
class CopyTally {
public:
    explicit CopyTally(LateTables& late) : late_(late) {}

    void add(ChunkId chunk, uint64_t copies, int64_t change);  // nothing for 0 copies
    std::optional<size_t> fewest();                            // nothing until all are counted
    size_t most();                                             // of those that are counted
    std::optional<ChunkId> counted_to();                       // nothing afterwards
    void set_counted_to(std::optional<ChunkId> last);

private:
    LateTables& late_;
};

}  // namespace lumeofs::metad
