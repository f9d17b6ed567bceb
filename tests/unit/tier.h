// SPDX-License-Identifier: Apache-2.0
// Sizes of random tests. `scripts/selftest --full unit` runs every unit program with LUMEO_LONG.
#pragma once

#include <cstdint>
#include <cstdlib>

namespace lumeofs {

inline uint64_t short_or_long([[maybe_unused]] uint64_t in_ci, uint64_t in_long_tier) {
#if LUMEO_PLANTED_BUGS
    return in_long_tier;  // a late seed may be the only one that catches a bug
#else
    return std::getenv("LUMEO_LONG") != nullptr ? in_long_tier : in_ci;
#endif
}

}  // namespace lumeofs
