// SPDX-License-Identifier: Apache-2.0
// A checksum of a stream that does not depend on how the stream is split: XXH3 of each full piece,
// seeded with the sum so far. Thread-compatible.
#pragma once

#include <algorithm>

#include "cli/file_tree.h"
#include "common/base/checksum.h"

namespace lumeofs::cli {

class StreamSum {
public:
    void add(View bytes) {
        while (!bytes.empty()) {
            const size_t count = std::min(bytes.size(), kTransferPiece - piece_.size());
            piece_.insert(
                piece_.end(), bytes.begin(), bytes.begin() + static_cast<ptrdiff_t>(count));
            bytes = bytes.subspan(count);
            if (piece_.size() == kTransferPiece) close_piece();
        }
    }
    void add_zeros(uint64_t count) {
        const Bytes zeros(std::min<uint64_t>(count, kTransferPiece));
        for (uint64_t at = 0; at < count; at += zeros.size())
            add(View(zeros).first(std::min<uint64_t>(count - at, zeros.size())));
    }
    uint64_t result() {
        if (!piece_.empty()) close_piece();
        return sum_;
    }

private:
    void close_piece() {
        sum_ = checksum_seeded(piece_, sum_);
        piece_.clear();
    }

    Bytes piece_;
    uint64_t sum_ = 0;
};

}  // namespace lumeofs::cli
