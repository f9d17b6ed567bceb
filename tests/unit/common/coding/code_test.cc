// SPDX-License-Identifier: Apache-2.0
// Any K shards give all others.
#include "common/coding/code.h"

#include <algorithm>
#include <bit>

#include "common/base/prng.h"
#include "doctest/doctest.h"

namespace lumeofs::coding {
namespace {

TEST_CASE("every loss of M shards is made good") {
    Prng random(1);
    for (uint32_t k = 2; k <= 12; ++k) {
        for (uint32_t m = 1; m <= 4; ++m) {
            std::map<uint32_t, Buffer> all;
            for (uint32_t i = 0; i < k; ++i) {
                all[i] = Buffer::allocate(256);
                for (uint8_t& byte : all[i].mutable_view()) byte = uint8_t(random.next());
            }
            const auto data = all;
            for (uint32_t i = k; i < k + m; ++i) all[i] = derive(data, {i})[0];
            for (uint32_t gone = 0; gone < 1u << (k + m); ++gone) {
                if (std::popcount(gone) != int(m)) continue;
                auto left = all;
                std::vector<uint32_t> lost;
                for (uint32_t i = 0; i < k + m; ++i) {
                    if ((gone >> i & 1) != 0 && left.erase(i) != 0) lost.push_back(i);
                }
                const std::vector<Buffer> made = derive(left, lost);
                for (size_t i = 0; i < m; ++i) {
                    REQUIRE(std::ranges::equal(made[i].view(), all[lost[i]].view()));
                }
            }
        }
    }
}

}  // namespace
}  // namespace lumeofs::coding
