// SPDX-License-Identifier: Apache-2.0
// Chooses the chunkds for a new chunk, or for one more replica. PURE: plain values
// in, plain values out.
//
// Rules, in order: only usable nodes (lease live, not leaving, room for a chunk above the reserve);
// the failure zones with the fewest replicas, and within them the hosts with the fewest;
// those that are not silent; those with space in the chunk's storage class; in a large cluster,
// neighbors of the other holders (rings.h); then the emptier the likelier, by
// weighted draw, so that nodes fill evenly and a node that was just added is not hit by every new
// chunk. The first member is the primary: so primaries spread as the replicas do.
// single-thread; deterministic for a given Prng.
#pragma once

#include <string>
#include <vector>

#include "common/base/ids.h"
#include "common/base/prng.h"
#include "common/base/result.h"

namespace lumeofs::metad {

struct Candidate {
    NodeId node;
    std::string zone;  // "" = its host is its zone
    uint64_t total_bytes = 0;
    uint64_t free_bytes = 0;  // above the node's own reserve
    bool usable = false;
    bool awaited = false;      // not usable, but it may soon be, and have room
    bool silent = false;       // it may be dead: a write would wait for the end of its lease
    std::string host = {};     // "" = a host of its own
    bool lacks_class = false;  // it has no space in the chunk's storage class
};

// As free_bytes: the node is chosen before all that are equally well spread.
inline constexpr uint64_t kFavoredBytes = UINT64_MAX;

// Up to `count` distinct nodes, best spread first; fewer if there are not so many. `taken` are
// nodes that hold a replica already: never chosen, their zones count as used.
std::vector<NodeId> choose_nodes(const std::vector<Candidate>& candidates,
                                 size_t count,
                                 const std::vector<NodeId>& taken,
                                 Prng& prng);

// Members of a new chunk: up to `wanted`, never fewer than `least`. Errc::unavailable if too few
// nodes are there, or one that may have room is expected back: that is a matter of time, and who
// asked waits; Errc::nospc if they are there but have no room: that is told to the program.
Result<std::vector<NodeId>> place_chunk(const std::vector<Candidate>& candidates,
                                        size_t wanted,
                                        size_t least,
                                        Prng& prng);

// As choose_nodes(), but those of `near` come first, if they have room and are not silent.
std::vector<NodeId> place_near(const std::vector<Candidate>& candidates,
                               size_t count,
                               const std::vector<NodeId>& near,
                               Prng& prng);

}  // namespace lumeofs::metad
