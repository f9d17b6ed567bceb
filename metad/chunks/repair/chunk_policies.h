// SPDX-License-Identifier: Apache-2.0
// ChunkPolicies: a chunk gets the strongest policy of the files that map it.
//
// It is erasure-coded only if all of them ask for that. Files in the trash do not count. A former
// owner counts while a snapshot may hold the chunk for it.
//
// Any number of files can share a chunk, so they are read in pages.
// single-thread: the metad loop.
#pragma once

#include <map>
#include <optional>

#include "metad/namespace/state_machine.h"

namespace lumeofs::metad {

struct ChunkPolicy {
    Policy policy;
    InodeId newest_file;  // the one that changed last
    Nanos changed = 0;
};

// Survives as many failures as either policy, on the faster class: ssd, then custom ones, then hdd.
// Requires: both have their number of replicas.
Policy stronger_policy(const Policy& a, const Policy& b);

class ChunkPolicies {
public:
    static constexpr uint32_t kUsersPerPage = 200;

    explicit ChunkPolicies(StateMachine& state) : state_(state) {}

    // Reads the next page of a widely shared chunk. False: call it again, in a later task.
    bool refresh(const ChunkRow& row);
    bool needs_refresh(const ChunkRow& row) const {
        return row.references >= kUsersPerPage && !refreshed_.contains(row.id);
    }
    // Nothing if no file counts, or if the chunk is widely shared and was not refreshed.
    std::optional<ChunkPolicy> of(const ChunkRow& row) const;

private:
    struct Walk {
        ChunkId chunk;
        Piece after = {};
        uint64_t users = 0;
        std::optional<ChunkPolicy> strongest = {};
    };

    bool read_page(const ChunkRow& row, Walk* walk) const;  // true: it was the last
    void add_file(InodeId ino, Walk* walk) const;

    StateMachine& state_;
    Walk walk_{};
    std::map<ChunkId, std::optional<ChunkPolicy>> refreshed_;
};

}  // namespace lumeofs::metad
