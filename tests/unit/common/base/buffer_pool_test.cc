// SPDX-License-Identifier: Apache-2.0
#include "common/base/buffer_pool.h"

#include <doctest/doctest.h>

#include <algorithm>

#include "common/base/prng.h"

namespace lumeofs {
namespace {

constexpr size_t kMebibyte = size_t{1} << 20;

}  // namespace

TEST_CASE("the buffer pool returns the memory of a burst, and keeps what a steady load uses") {
    BufferPool pool;
    std::vector<uint8_t*> burst;
    while (uint8_t* block = pool.take(kMebibyte)) burst.push_back(block);
    CHECK(burst.size() * kMebibyte == BufferPool::kBytesPerSizeMax);
    for (const uint8_t* block : burst) pool.give(kMebibyte, block);

    pool.trim();
    CHECK(pool.mapped_bytes() == BufferPool::kBytesPerSizeMax);
    pool.give(kMebibyte, pool.take(kMebibyte));
    pool.trim();
    CHECK(pool.mapped_bytes() == 2 * kMebibyte);
    pool.trim();
    CHECK(pool.mapped_bytes() == 0);
}

TEST_CASE("blocks of the buffer pool keep their contents through reuse and trimming") {
    struct Held {
        uint8_t* bytes;
        size_t size;
        uint8_t mark;
    };
    BufferPool pool;
    CHECK(pool.take(64 * 1024 - 1) == nullptr);
    CHECK(pool.take(8 * kMebibyte + 1) == nullptr);
    Prng prng(1);
    std::vector<Held> held;
    const auto give_back = [&](size_t at) {
        const Held one = held[at];
        REQUIRE((one.bytes[0] == one.mark && one.bytes[one.size - 1] == one.mark));
        pool.give(one.size, one.bytes);
        held.erase(held.begin() + static_cast<ptrdiff_t>(at));
    };
    for (int step = 0; step < 3000; ++step) {
        if (step % 50 == 0) pool.trim();
        if (!held.empty() && prng.below(2) == 0) {
            give_back(prng.below(held.size()));
            continue;
        }
        const size_t size = (size_t{64} << (10 + prng.below(7))) + prng.below(2);
        uint8_t* const bytes = pool.take(size);
        if (bytes == nullptr) continue;
        REQUIRE(reinterpret_cast<uintptr_t>(bytes) % 4096 == 0);
        REQUIRE(std::ranges::none_of(held, [&](const Held& other) {
            return bytes < other.bytes + other.size && other.bytes < bytes + size;
        }));
        held.push_back({bytes, size, static_cast<uint8_t>(step % 255 + 1)});
        bytes[0] = bytes[size - 1] = held.back().mark;
    }
    while (!held.empty()) give_back(0);
    pool.trim();
    pool.trim();
    CHECK(pool.mapped_bytes() == 0);
}

}  // namespace lumeofs
