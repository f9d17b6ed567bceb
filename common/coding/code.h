// SPDX-License-Identifier: Apache-2.0
// The erasure code: Reed-Solomon over GF(2^8) with the polynomial 0x11d.
//
// Shards 0 to K-1 are the data. Shard i >= K is the sum over j < K of shard j times 1 / (i xor j):
// liberasurecode's isa_l_rs_cauchy. Every K rows of that matrix can be inverted, so any K shards
// give any other. The code finds no damage: wrong sources give wrong bytes. Pure; thread-safe.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/status.h"

namespace lumeofs::coding {

// Errc::config if the backend, which is loaded at run time, is missing. derive() requires it.
Status check_backend();

// The shards `wanted`, made of `sources`: exactly K shards of one size, by their numbers.
std::vector<Buffer> derive(const std::map<uint32_t, Buffer>& sources,
                           const std::vector<uint32_t>& wanted);

}  // namespace lumeofs::coding
