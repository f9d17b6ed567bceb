// SPDX-License-Identifier: Apache-2.0
// Sizes of random tests. `scripts/selftest --full unit` runs every unit program with LUMEO_LONG.
#pragma once

#include <cstdint>
#include <cstdlib>

namespace lumeofs {

inline uint64_t short_or_long(uint64_t in_ci, uint64_t in_long_tier) {
    return std::getenv("LUMEO_LONG") != nullptr ? in_long_tier : in_ci;
}

}  // namespace lumeofs
