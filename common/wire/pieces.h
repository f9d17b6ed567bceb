// SPDX-License-Identifier: Apache-2.0
// Pieces: bytes travel with one checksum per piece, cut at multiples of 4 KiB of the chunk's
// offset, so that a whole block's checksum is the one that the store knows. Pure.
#pragma once

#include <cstdint>
#include <vector>

#include "common/base/bytes.h"

namespace lumeofs {

uint64_t piece_count(uint64_t offset, uint64_t length);
std::vector<uint64_t> piece_checksums(uint64_t offset, View bytes);
// These use the checksums that the buffer has already.
std::vector<uint64_t> piece_checksums(uint64_t offset, const Buffer& bytes);
bool pieces_match(uint64_t offset, const Buffer& bytes, const std::vector<uint64_t>& checksums);

}  // namespace lumeofs
