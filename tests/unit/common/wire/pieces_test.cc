// SPDX-License-Identifier: Apache-2.0
#include "common/wire/pieces.h"

#include <doctest/doctest.h>

#include "common/base/checksum.h"
#include "common/base/limits.h"
#include "common/base/prng.h"

using namespace lumeofs;

TEST_CASE("pieces are cut at the blocks of the chunk, not of the payload") {
    Bytes bytes(2 * kBlockSize);
    for (size_t i = 0; i < bytes.size(); ++i) bytes[i] = static_cast<uint8_t>(i / 7);
    const View all(bytes);
    const uint64_t offset = 5 * kBlockSize - 100;
    const std::vector<uint64_t> sums = {checksum(all.first(100)),
                                        checksum(all.subspan(100, kBlockSize)),
                                        checksum(all.subspan(100 + kBlockSize))};
    CHECK(piece_checksums(offset, all) == sums);
    CHECK(piece_count(offset, all.size()) == 3);
    const Buffer buffer = Buffer::copy_of(all);
    CHECK(pieces_match(offset, buffer, sums));
    CHECK_FALSE(pieces_match(offset + 1, buffer, sums));
    CHECK_FALSE(pieces_match(offset, buffer.slice(0, all.size() - 1), sums));
    CHECK_FALSE(pieces_match(offset, buffer, {sums[0], sums[1]}));
    CHECK(piece_count(offset, 0) == 0);
    CHECK(piece_checksums(offset, View()).empty());
}

TEST_CASE("precomputed checksums fit every slice, and end with a change of the bytes") {
    Prng prng(1);
    Buffer buffer = Buffer::allocate(8 * kBlockSize + 100);
    for (uint8_t& byte : buffer.mutable_view()) byte = static_cast<uint8_t>(prng.next());
    buffer.precompute_checksums();
    CHECK(buffer.precomputed_checksums().size() == 8);
    CHECK(buffer.slice(kBlockSize, 2 * kBlockSize + 1).precomputed_checksums().size() == 2);
    const auto position = [&](uint64_t most) {
        const uint64_t any = prng.below(most + 1);
        return prng.chance(1, 2) ? any : any - any % kBlockSize;
    };
    for (int round = 0; round < 500; ++round) {
        const uint64_t from = position(buffer.size()), offset = position(kChunkSize / 2);
        const Buffer part = buffer.slice(from, position(buffer.size() - from));
        REQUIRE(piece_checksums(offset, part) == piece_checksums(offset, part.view()));
    }
    const std::vector<uint64_t> sums = piece_checksums(0, buffer);
    buffer.slice(kBlockSize, 1).mutable_data()[0] ^= 1;
    CHECK_FALSE(pieces_match(0, buffer, sums));
}
