// SPDX-License-Identifier: Apache-2.0
// CrowdingTable: the rows of the index of crowded chunks (crowding_index.h), and their counts.
// single-thread: the metad loop.
#pragma once

#include <optional>
#include <vector>

#include "metad/namespace/tables/due_row.h"
#include "metad/namespace/tables/late_tables.h"
#include "metad/placement/spread.h"

namespace lumeofs::metad {

struct CrowdingEntry {
    bool is_spreadable = false, is_exposed = false;  // neither: there is no entry
    bool operator==(const CrowdingEntry&) const = default;
};

class CrowdingTable {
public:
    // Derived from the node table.
    struct Servers {
        uint64_t nodes_version = 0;
        std::vector<Candidate> all = {};  // usable unless removed
        FailureDomains domains = {};
        uint64_t digest = 0;  // 0: all choices of servers are equally well spread
    };

    explicit CrowdingTable(LateTables& late) : late_(late) {}

    CrowdingEntry load(ChunkId chunk);
    void save(ChunkId chunk, const CrowdingEntry& entry);
    std::vector<ChunkId> spreadable(ChunkId after, uint32_t limit);
    CrowdingSummary summary();
    void save_walk(uint64_t digest, std::optional<ChunkId> walked_to);

    std::optional<Servers> servers;  // a cache

private:
    LateTables& late_;
};

}  // namespace lumeofs::metad
