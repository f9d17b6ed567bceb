// SPDX-License-Identifier: Apache-2.0
// Stages: whether a chunk is new or cold, and so which class and how many replicas it is to have.
//
// Relatives share blocks only on one disk, so a family is cold when its newest files are. A chunk
// that is in the cold class early stays there until the class for new data has ample space.
// single-thread: the metad loop.
#pragma once

#include <optional>

#include "metad/chunks/repair/chunk_policies.h"
#include "metad/chunks/state/chunkds.h"

namespace lumeofs::metad {

struct Stage {
    Policy policy = {};
    uint32_t wanted = 0;
    StorageClass storage_class = {};
    Nanos cold_at = 0;
    bool is_written = false;    // a file of it is open for writing
    bool is_warm = false;       // it has a cold stage ahead
    bool yields_class = false;  // it is in the trash, and moves to hdd if its class fills up

    bool will_change_class() const {
        return is_warm && policy.cold_class && storage_class && storage_class != policy.cold_class;
    }
};

class Stages {
public:
    Stages(Chunkds& chunkds, const ChunkPolicies& policies)
        : chunkds_(chunkds), policies_(policies) {}

    // It wants at least `floor` replicas. A chunk without a file keeps their number.
    Stage of(const ChunkRow& row, uint32_t floor) const;
    // When it is cold enough for erasure coding, if its files stay unchanged.
    static Nanos coded_at(const ChunkRow& row, const Policy& policy, Nanos changed);
    bool is_written(InodeId file) const;
    Nanos now() const { return std::max(leader_.loop.wall_now(), leader_.state.last_now_ns()); }

private:
    std::optional<ChunkPolicy> files_of(const ChunkRow& row,
                                        const std::vector<ChunkRow>& family) const;
    bool is_in_trash(InodeId file) const;
    bool has_ample_space(const ChunkRow& row, StorageClass wanted) const;

    Chunkds& chunkds_;
    LeaderCore& leader_ = chunkds_.leader;
    const ChunkPolicies& policies_;
};

}  // namespace lumeofs::metad
