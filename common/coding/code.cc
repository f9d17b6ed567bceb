// SPDX-License-Identifier: Apache-2.0
#include "common/coding/code.h"

#include <isa-l/erasure_code.h>

#include <algorithm>

#include "common/base/assert.h"

namespace lumeofs::coding {

namespace {

constexpr size_t kTableBytes = 32;  // that ISA-L makes of one factor

}  // namespace

std::vector<Buffer> derive(const std::map<uint32_t, Buffer>& sources,
                           const std::vector<uint32_t>& wanted) {
    LFS_ASSERT(!sources.empty() && !wanted.empty());
    const size_t k = sources.size();
    const size_t size = sources.begin()->second.size();
    const size_t rows = size_t{1} + std::max(sources.rbegin()->first, std::ranges::max(wanted));
    Bytes matrix(rows * k);
    gf_gen_cauchy1_matrix(matrix.data(), static_cast<int>(rows), static_cast<int>(k));

    Bytes given, inverse(k * k);
    std::vector<uint8_t*> from, to;
    for (const auto& [number, shard] : sources) {
        LFS_ASSERT(shard.size() == size);
        given.insert(given.end(), matrix.data() + number * k, matrix.data() + (number + 1) * k);
        from.push_back(const_cast<uint8_t*>(shard.data()));  // NOLINT: it is only read
    }
    const int singular = gf_invert_matrix(given.data(), inverse.data(), static_cast<int>(k));
    LFS_ASSERT(singular == 0);

    Bytes factors;
    std::vector<Buffer> made;
    for (uint32_t number : wanted) {
        for (size_t source = 0; source < k; ++source) {
            uint8_t sum = 0;
            for (size_t j = 0; j < k; ++j) {
                sum ^= gf_mul(matrix[number * k + j], inverse[j * k + source]);
            }
            factors.push_back(sum);
        }
        to.push_back(made.emplace_back(Buffer::allocate(size)).mutable_data());
    }
    Bytes tables(factors.size() * kTableBytes);
    const auto count = static_cast<int>(wanted.size());
    ec_init_tables(static_cast<int>(k), count, factors.data(), tables.data());
    ec_encode_data(
        static_cast<int>(size), static_cast<int>(k), count, tables.data(), from.data(), to.data());
    return made;
}

}  // namespace lumeofs::coding
