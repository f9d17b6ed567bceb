// SPDX-License-Identifier: Apache-2.0
// HoldingTable: a digest of each chunkd's replicas and shards for each range of IDs
// (Feature::range_digests), so that comparing a report reads one row per range.
//
//   I39  Each digest is that of the node's rows in `chunk_node` and `shard`.
//
// A joiner or a former member counts with the hash of the ID's complement. No report matches such
// a range, so the chunkd goes on to list it.
//
// Older chunks are added in bounded steps, in the order of their IDs. Meanwhile the sum of node 0
// is the last ID that was added, and changes above it are left to the later steps.
// single-thread: the metad loop.
#pragma once

#include <optional>
#include <vector>

#include "common/wire/holdings.h"
#include "metad/namespace/tables/late_tables.h"

namespace lumeofs::metad {

class HoldingTable {
public:
    explicit HoldingTable(LateTables& late) : late_(late) {}

    void add(NodeId node, ChunkId id, bool is_member = true);
    void remove(NodeId node, ChunkId id, bool is_member = true);
    void toggle_member(NodeId node, ChunkId id);  // it keeps its copy
    // Of the IDs in (after, end]. Nothing unless these are whole ranges and the table is complete,
    // or if the node has more ranges there than a chunkd reports at once.
    std::optional<wire::RangeDigest> digest(NodeId node, ChunkId after, ChunkId end);

    std::optional<ChunkId> built_to();  // nothing unless older chunks are being added
    // Begins a step: the IDs of the next chunks and stripes, which the caller must add.
    std::vector<ChunkId> extend(ChunkId after);

    bool is_consistent();  // I39; reads everything

private:
    void change(NodeId node, ChunkId id, uint64_t hash, int64_t count);

    LateTables& late_;
};

}  // namespace lumeofs::metad
