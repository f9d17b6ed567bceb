// SPDX-License-Identifier: Apache-2.0
// Striper: writes rising numbers into its own slot in each chunk of a shared, growing
// file, and reads the slots of other clients. It exercises shared, cached and partial leases.
//
//   I7  A read or a stat shows every write that was acknowledged before it began.
//
// A write may be lost with its client, so a stale result counts once that write has been synced.
// single-thread: the simulation.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "tests/sim/program.h"

namespace lumeofs::sim {

struct StripeBook {
    struct Write {
        uint64_t value = 0;
        bool synced = false;
        std::string missed_by = {};
    };
    using Slots = std::map<uint64_t, std::shared_ptr<Write>>;  // the last write, by offset

    std::map<InodeId, Slots> files;
    uint64_t last_value = 0;
};

std::unique_ptr<Program> make_striper(Cluster& cluster,
                                      size_t client,
                                      Prng random,
                                      StripeBook& book);

}  // namespace lumeofs::sim
