// SPDX-License-Identifier: Apache-2.0
// What the mirror does next, by what the two sites say now. It remembers nothing: a program that
// starts, or takes over, goes on where any other one has stopped. Pure.
#pragma once

#include <array>
#include <string>

#include "common/wire/mirror.h"

namespace lumeofs::mirror {

struct Move {
    enum Kind { wait, step, carry, stuck } kind = wait;
    size_t at = 0;  // the site that takes the step; of a transfer, the one that gets it
    wire::MirrorOrderT order = {};
    size_t source = 0;
    uint64_t from = 0, to = 0;  // its snapshots
    uint64_t replaces = 0;      // see Transfer
    std::string why = {};       // it is stuck
};

// `is_warm`: a planned change has had the cut that makes its last one short.
Move next_move(const std::array<wire::MirrorViewT, 2>& sites, bool is_warm);

}  // namespace lumeofs::mirror
