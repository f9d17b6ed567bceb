// SPDX-License-Identifier: Apache-2.0
// StrayCopies: replicas and shards of living chunks on nodes that the metadata does not list.
//
// They come from a disk that was missing when its replicas were written off, or from a move that
// restored metadata has given up. A stray may be the last good copy, so it becomes garbage only
// after its chunk has been complete for a minute, on holders that have reported their disks.
// The list ends with the leadership; the nodes then report again. single-thread: the metad loop.
#pragma once

#include <map>
#include <utility>

#include "metad/chunks/configs/config_service.h"
#include "metad/chunks/repair/shard_keeper.h"

namespace lumeofs::metad {

class StrayCopies {
public:
    StrayCopies(Chunkds& chunkds, const ConfigService& configs, const ShardKeeper& shards)
        : chunkds_(chunkds), configs_(configs), shards_(shards) {}

    void reported(const wire::ChunkReportT& report);
    void tick();  // every beat

private:
    using Copy = std::pair<NodeId, ChunkId>;  // a shard has the ID of its stripe
    struct Stray {
        Nanos since = 0;
        Epoch epoch;  // the newest that the node may have
    };

    bool is_complete(const ChunkRow& row) const;

    Chunkds& chunkds_;
    LeaderCore& leader_ = chunkds_.leader;
    const ConfigService& configs_;
    const ShardKeeper& shards_;
    std::map<Copy, Stray> strays_;
    Copy cursor_;
};

}  // namespace lumeofs::metad
