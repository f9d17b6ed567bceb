// SPDX-License-Identifier: Apache-2.0
// ChunkUserTable: the index of the map by chunk (Feature::chunk_users).
//
//   I34  Once the index is complete, it has exactly one entry for each map row.
//
// Older map rows are indexed in bounded steps. Meanwhile an entry for chunk 0 names the last one.
// single-thread: the metad loop.
#pragma once

#include <optional>
#include <vector>

#include "metad/namespace/tables/late_tables.h"
#include "metad/namespace/tables/rows.h"

namespace lumeofs::metad {

class ChunkUserTable {
public:
    explicit ChunkUserTable(LateTables& late) : late_(late) {}

    void insert(ChunkId chunk, Piece piece);
    void remove(ChunkId chunk, Piece piece);
    std::vector<Piece> page(ChunkId chunk, Piece after, uint32_t limit);

    bool is_complete() { return late_.exist() && !indexed_to(); }
    std::optional<Piece> indexed_to();  // nothing unless older rows are being indexed
    void index_after(Piece after);      // one step

private:
    LateTables& late_;
};

}  // namespace lumeofs::metad
