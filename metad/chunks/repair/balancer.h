// SPDX-License-Identifier: Apache-2.0
// Balancer: the rounds of a rebalance. A round counts what each node holds, walks over the chunks
// once more while the mover moves some, and waits for these moves. The rebalance is done after a
// round that moved nothing.
//
// A large volume starts at once from the totals in the heartbeats. These include other volumes and
// drop a moved replica only after a minute, so its rounds are minutes apart, and the last is the
// one that gains little. A small volume is counted from the metadata, which takes seconds.
// A new leader, or a node that comes or goes, begins a new round.
// single-thread: the metad loop.
#pragma once

#include "metad/chunks/repair/chunk_weights.h"
#include "metad/chunks/state/chunk_scan.h"
#include "metad/chunks/state/chunkds.h"
#include "metad/placement/moves.h"

namespace lumeofs::metad {

class Balancer {
public:
    explicit Balancer(Chunkds& chunkds) : chunkds_(chunkds) {}

    bool is_wanted() const;
    std::string hindrance() const;  // why it pauses; "" if it does not
    // Does one step. The chunks to look at now, if it is the time for that. `settled`: no move is
    // under way.
    std::vector<ChunkRow> next_page(bool settled);
    std::optional<Loads::Move> best_move(const ChunkRow& row, std::vector<NodeId> targets);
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
        bool is_reported = false;  // `counted` then follows the heartbeats
        bool is_confined = false;  // moves are possible only within zones
        Nanos busy_at = 0;         // when a move was last under way
    };
    Loads empty_loads() const;
    Loads reported_loads() const;
    bool can_gain(const Round& round) const;
    void start_from_reports(Round& round);
    void count(Round& round);
    void end(Round& round);

    Chunkds& chunkds_;
    LeaderCore& leader_ = chunkds_.leader;
    std::optional<Round> round_;
    ChunkWeights weights_{chunkds_};
    Loads loads_;
    uint64_t last_excess_bytes_ = UINT64_MAX;  // as reported before the previous round
    uint64_t mean_chunk_bytes_ = kChunkSize;
};

}  // namespace lumeofs::metad
