// SPDX-License-Identifier: Apache-2.0
#include "common/wire/pieces.h"

#include <algorithm>

#include "common/base/checksum.h"
#include "common/base/limits.h"

namespace lumeofs {

uint64_t piece_count(uint64_t offset, uint64_t length) {
    if (length == 0) return 0;
    return (offset + length - 1) / kBlockSize - offset / kBlockSize + 1;
}

std::vector<uint64_t> piece_checksums(uint64_t offset, View bytes) {
    std::vector<uint64_t> sums;
    sums.reserve(piece_count(offset, bytes.size()));
    while (!bytes.empty()) {
        const size_t room = static_cast<size_t>(kBlockSize - offset % kBlockSize);
        const size_t piece = std::min(room, bytes.size());
        sums.push_back(checksum(bytes.first(piece)));
        bytes = bytes.subspan(piece);
        offset += piece;
    }
    return sums;
}

std::vector<uint64_t> piece_checksums(uint64_t offset, const Buffer& bytes) {
    static_assert(kBlockSize == Buffer::kAlignment);
    const auto known = bytes.precomputed_checksums();
    if (known.empty() || offset % kBlockSize != 0) return piece_checksums(offset, bytes.view());
    std::vector<uint64_t> sums(known.begin(), known.end());
    const View rest = bytes.view().subspan(known.size() * kBlockSize);
    if (!rest.empty()) sums.push_back(checksum(rest));
    return sums;
}

bool pieces_match(uint64_t offset, const Buffer& bytes, const std::vector<uint64_t>& checksums) {
    return piece_checksums(offset, bytes) == checksums;
}

}  // namespace lumeofs
