// SPDX-License-Identifier: Apache-2.0
// Balancer: the rounds of a rebalance. A round counts what each node holds, walks over the chunks
// once more while the mover moves some, and waits for these moves. The rebalance is done after a
// round that moved nothing.
//
// It counts from the metadata, not from the disks: a copy that has moved keeps its old space for a
// day. A new leader, or a node that comes or goes, begins a new round.
// single-thread: the metad loop.
#pragma once

#include "metad/placement/moves.h"
#include "metad/service/leader/chunk_scan.h"
#include "metad/service/leader/leader.h"
#include "metad/service/repair/chunk_weights.h"

namespace lumeofs::metad {

class Balancer {
public:
    explicit Balancer(Leader& leader) : leader_(leader) {}

    bool is_wanted() const;
    std::string hindrance() const;  // why it pauses; "" if it does not
    // Does one step. The chunks to look at now, if it is the time for that. `settled`: no move is
    // under way.
    std::vector<ChunkRow> next_page(bool settled);
    void passed(const ChunkRow& row, const std::optional<Loads::Move>& move);

    // Of the last whole count, as if the moves that were begun were done.
    const Loads& loads() const { return loads_; }
    bool is_measuring() const { return weights_.is_measuring(); }
    ChunkWeights& weights() { return weights_; }
    uint64_t mean_chunk_bytes() const { return mean_chunk_bytes_; }

private:
    struct Round {
        Loads counted;
        enum { counting, moving, waiting, ending } stage = counting;
        ChunkScan scan = {};
        uint64_t chunks = 0, bytes = 0, moves = 0;
    };
    Loads empty_loads() const;
    void count(Round& round);

    Leader& leader_;
    std::optional<Round> round_;
    ChunkWeights weights_{leader_};
    Loads loads_;
    uint64_t mean_chunk_bytes_ = kChunkSize;
};

}  // namespace lumeofs::metad
