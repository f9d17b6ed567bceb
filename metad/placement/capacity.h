// SPDX-License-Identifier: Apache-2.0
// The capacity of nodes of unequal size. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <numeric>
#include <vector>

namespace lumeofs::metad {

// The bytes that fit if each is stored on `width` different nodes, or on all if there are fewer.
inline uint64_t spread_capacity(std::vector<uint64_t> bytes, size_t width) {
    std::ranges::sort(bytes);
    uint64_t sum = std::accumulate(bytes.begin(), bytes.end(), uint64_t{0});
    uint64_t fits = sum;
    for (width = std::min(width, bytes.size()); width > 0; --width) {
        fits = std::min(fits, sum / width);
        sum -= bytes.back();  // the largest takes one replica of everything at most
        bytes.pop_back();
    }
    return fits;
}

}  // namespace lumeofs::metad
