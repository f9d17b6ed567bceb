// SPDX-License-Identifier: Apache-2.0
// Swapper: with `--faults deployers,namers`, each client raises a common counter by conditional
// replacements of its file, as gateways do (N19).
//
// - Only one replacement of each value succeeds, and none that has succeeded is lost.
// - A replacement that was refused has not happened, even if its request was repeated.
// - The name always has contents and a current label that agree.
// - No mount's cache shows a replaced file.
//
// single-thread: the simulation.
#pragma once

#include <set>
#include <string>

#include "tests/sim/program.h"

namespace lumeofs::sim {

struct SwapBook {
    std::set<uint64_t> won;               // values
    std::set<uint64_t> replaced;          // inodes
    std::set<std::string> seen, refused;  // contents, which are unique to each attempt
};

class Swapper : public Program {
public:
    Swapper(Cluster& cluster, size_t client, Prng random, SwapBook& book)
        : Program(cluster, client, random), book_(book) {
        name_ = "swapper";
    }

private:
    void round() override;
    void read();
    void replace(const wire::InodeVersion& expected, uint64_t value);

    SwapBook& book_;
};

}  // namespace lumeofs::sim
