// SPDX-License-Identifier: Apache-2.0
// Eviction for a bounded std::map that records no order of use. Pure and deterministic.
#pragma once

#include <cstddef>
#include <iterator>
#include <map>

namespace lumeofs {

// If the map has reached `limit`, removes every eighth entry. That spreads the loss over all keys,
// so a repeated scan of more than `limit` keys still finds many. Amortised constant time.
template <typename Map>
void thin_out_if_full(Map& entries, size_t limit) {
    constexpr size_t kStride = 8;
    if (entries.size() < limit) return;
    size_t position = 0;
    for (auto at = entries.begin(); at != entries.end();)
        at = position++ % kStride == 0 ? entries.erase(at) : std::next(at);
}

}  // namespace lumeofs
