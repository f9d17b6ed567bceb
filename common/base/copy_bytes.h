// SPDX-License-Identifier: Apache-2.0
// Copies file data. In libstdc++ 12, std::ranges::copy takes a View one byte at a time.
// Pure.
#pragma once

#include <algorithm>

#include "common/base/bytes.h"

namespace lumeofs {

// Returns the end of the copy.
inline uint8_t* copy_bytes(View from, uint8_t* to) {
    return std::copy_n(from.data(), from.size(), to);
}

}  // namespace lumeofs
