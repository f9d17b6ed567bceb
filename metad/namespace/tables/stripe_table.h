// SPDX-License-Identifier: Apache-2.0
// The stripes of coded chunks and of jobs, and which node has a shard of which: rows only.
//
// A chunk has one stripe at most. `shard` has a row for each node of a stripe and for its joiner.
// They are not in `chunk_node`, so whoever looks for the copies of a node meets no coded chunk.
// `nodes` is packed as the members of a chunk are. single-thread: the metad loop.
#pragma once

#include <optional>
#include <vector>

#include "metad/namespace/sqlite/db.h"
#include "metad/namespace/tables/due_table.h"
#include "metad/namespace/tables/holding_table.h"
#include "metad/namespace/tables/rows.h"

namespace lumeofs::metad {

Bytes pack_nodes(const std::vector<NodeId>& nodes);
std::vector<NodeId> unpack_nodes(View bytes);

class StripeTable {
public:
    static constexpr const char* kCreate =
        "CREATE TABLE stripe(id INTEGER PRIMARY KEY, chunk INTEGER, k INTEGER, blocks INTEGER,"
        " nodes BLOB, sealed INTEGER, joiner INTEGER, moving INTEGER);"
        "CREATE UNIQUE INDEX stripe_chunk ON stripe(chunk);"
        "CREATE INDEX stripe_unfinished ON stripe(id) WHERE blocks=0 OR joiner<>0;"
        "CREATE TABLE shard(node INTEGER, stripe INTEGER, PRIMARY KEY(node, stripe)) WITHOUT ROWID";
    StripeTable(Db& db, CopyTally& tally, HoldingTable& holdings);
    std::optional<StripeRow> load(ChunkId id);
    std::optional<StripeRow> of_chunk(ChunkId chunk);
    void save(const StripeRow& row);
    void remove(const StripeRow& row);
    std::vector<ChunkId> of_node(NodeId node, ChunkId after, ChunkId end, uint32_t limit);
    std::vector<StripeRow> unfinished(uint32_t limit);

    static std::vector<NodeId> holders(const StripeRow& row);  // with the joiner

private:
    CopyTally& tally_;
    HoldingTable& holdings_;
    Statement select_;
    Statement of_chunk_;
    Statement insert_;
    Statement delete_;
    Statement unfinished_;
    Statement of_node_;
    Statement put_shard_;
    Statement delete_shard_;
};

}  // namespace lumeofs::metad
