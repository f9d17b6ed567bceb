// SPDX-License-Identifier: Apache-2.0
// ZeroAhead: pads some appends to a preallocated log file with zeros.
//
// The first write to a preallocated block changes the file's extent map, and the next fdatasync
// must write that too, on most file systems through their journal. With padding, one small append
// in many pays for this, and the others overwrite blocks in place.
// single-thread: the owner of the file.
#pragma once

#include <algorithm>
#include <cstring>

#include "common/base/bytes.h"

namespace lumeofs {

class ZeroAhead {
public:
    static constexpr uint64_t kPaddingBytes = 256 << 10;
    static constexpr uint64_t kSmallAppendBytes = 64 << 10;  // larger ones would gain too little

    // The file's first `written_bytes` have been written before.
    explicit ZeroAhead(uint64_t written_bytes = 0) : written_bytes_(written_bytes) {}

    // Returns the zeros to write directly after this append, usually none.
    // Requires: the append fits into the file, and no byte after it is needed.
    Buffer padding(uint64_t offset, uint64_t length, uint64_t file_bytes) {
        const uint64_t end = offset + length;
        if (end <= written_bytes_) return {};
        written_bytes_ =
            length > kSmallAppendBytes ? end : std::min(end + kPaddingBytes, file_bytes);
        if (written_bytes_ == end) return {};
        Buffer zeros = Buffer::allocate(written_bytes_ - end);
        std::memset(zeros.mutable_data(), 0, zeros.size());
        return zeros;
    }

private:
    uint64_t written_bytes_;
};

}  // namespace lumeofs
