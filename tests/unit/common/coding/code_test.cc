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

// In GF(2^8) with the polynomial 0x11d, independently of the library.
uint8_t multiply(unsigned a, unsigned b) {
    unsigned product = 0;
    for (; b != 0; b >>= 1, a = (a << 1) ^ (a & 0x80 ? 0x11d : 0)) product ^= b & 1 ? a : 0;
    return uint8_t(product);
}

TEST_CASE("shards of several slices follow the stored format to their last byte") {
    REQUIRE(check_backend().is_ok());
    Prng random(2);
    constexpr size_t kSize = 19 * 4096;
    std::map<uint32_t, Buffer> shards;
    Bytes expected(kSize);
    for (uint32_t j = 0; j < 3; ++j) {
        unsigned factor = 1;
        while (multiply(factor, 4 ^ j) != 1) ++factor;
        shards[j] = Buffer::allocate(kSize);
        for (uint8_t& byte : shards[j].mutable_view()) byte = uint8_t(random.next());
        for (size_t i = 0; i < kSize; ++i) expected[i] ^= multiply(shards[j].data()[i], factor);
    }
    const Buffer parity = derive(shards, {4})[0];
    CHECK(std::ranges::equal(parity.view(), expected));
    const Buffer lost = shards.extract(1).mapped();
    shards[4] = parity;
    CHECK(std::ranges::equal(derive(shards, {1})[0].view(), lost.view()));
}

}  // namespace
}  // namespace lumeofs::coding
