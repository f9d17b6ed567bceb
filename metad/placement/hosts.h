// SPDX-License-Identifier: Apache-2.0
// Which metads have a volume, and the way there. PURE.
//
// The way looks at what is, never at what was planned: each step is safe to repeat, by whoever
// leads now. No voter goes before all who are wanted vote and are up to date.
#pragma once

#include <map>
#include <vector>

#include "common/base/ids.h"

namespace lumeofs::metad {

inline constexpr size_t kHostsOfVolume = 3;

struct Seat {  // in the volume's group
    NodeId node;
    bool votes = false;
    bool is_well = false;      // it answers, and is up to date
    bool is_stranger = false;  // it has come with another disk
};

struct SeatStep {
    enum Kind { take_in, remove, hand_over } kind;
    NodeId node;
    bool operator==(const SeatStep&) const = default;
};

// Learners get their vote by themselves. The first of `wanted` is to lead, once it `is_steady`.
std::vector<SeatStep> next_steps(const std::vector<NodeId>& wanted,
                                 const std::vector<Seat>& seats,
                                 NodeId leader,
                                 bool is_steady);

struct Host {  // a metad that may have volumes
    NodeId node;
    bool answers = true;
    size_t has = 0, leads = 0;  // volumes
    bool is_full = false;       // its disk; it is chosen last
};

// Those of `now` that are hosts still, and the least loaded that answer in the place of the others.
std::vector<NodeId> choose_hosts(std::vector<Host> hosts, const std::vector<NodeId>& now);

struct ReplicaMove {
    uint32_t group = 0;
    NodeId from, to;
    bool operator==(const ReplicaMove&) const = default;
};

// The fewest moves after which no host has two volumes more than another that has room.
// `movable`: the wanted metads of volumes, by group. `to` takes the place of `from` there, and so
// may come to lead. After the first move, the plan is the rest of this one.
std::vector<ReplicaMove> plan_even_load(std::vector<Host> hosts,
                                        std::map<uint32_t, std::vector<NodeId>> movable);

}  // namespace lumeofs::metad
