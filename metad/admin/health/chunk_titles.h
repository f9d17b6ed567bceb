// SPDX-License-Identifier: Apache-2.0
// Titles of problems that concern both replicated and erasure-coded chunks. Pure.
#pragma once

#include <string>

#include "metad/admin/health/facts.h"

namespace lumeofs::metad {

struct ChunksWith {
    uint64_t chunks = 0;
    std::string fault;
};

// "2 chunks with FAULT; 1 erasure-coded chunk with FAULT". Unless `is_exact`: "at least ...".
std::string chunks_title(bool is_exact, const ChunksWith& replicated, const ChunksWith& coded);
std::string short_chunks_title(const Facts& facts, uint64_t chunks);

}  // namespace lumeofs::metad
