// SPDX-License-Identifier: Apache-2.0
// The table of planted bugs: what is known to go wrong with each (common/base/planted_bug.h), and
// at which seed the simulation saw it last. `lumeo_sim --planted-bugs` begins there, so that a
// check is quick; where the histories have moved on since, it goes through others, and says which
// seed belongs into the table. pure.
#pragma once

#include <cstdint>
#include <span>

namespace lumeofs::sim {

struct PlantedBug {
    const char* name;
    int defect;          // number of the defect whose old behaviour it is; 0: of the hazards
    uint64_t seed;       // never 0: a bug without a seed needs a unit test
    const char* faults;  // as for --faults
};

std::span<const PlantedBug> planted_bugs();

}  // namespace lumeofs::sim
