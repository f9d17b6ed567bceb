// SPDX-License-Identifier: Apache-2.0
// ExtentMap: the data and holes of one contiguous range of a file, as seeks have learned them.
// Pure; guarded by its owner.
#pragma once

#include <algorithm>
#include <vector>

#include "client/base/types.h"

namespace lumeofs::client {

class ExtentMap {
public:
    DataRange known() const { return known_; }
    bool covers(uint64_t offset) const { return offset >= known_.offset && offset < known_.end(); }
    uint64_t heap_bytes() const { return sizeof(*this) + data_.capacity() * sizeof(DataRange); }

    // `data` is ascending, and counts from `base`. A range that continues the known one extends it,
    // unless the map is full. Any other replaces it.
    void add(DataRange range, uint64_t base = 0, const std::vector<DataRange>& data = {}) {
        if (range.offset != known_.end() || data_.size() + data.size() > kExtentsMax) {
            known_ = {range.offset, 0};
            data_.clear();
        }
        known_.length += range.length;
        for (const DataRange& extent : data) {
            const uint64_t from = std::max(base + extent.offset, range.offset);
            const uint64_t to = std::min(base + extent.end(), range.end());
            if (from >= to) continue;
            if (data_.empty() || data_.back().end() != from) data_.push_back({from, 0});
            data_.back().length += to - from;
        }
    }

    // The first such byte from `offset` on, or else the end of the known range. Requires: covers().
    uint64_t find(uint64_t offset, Seek what) const {
        const auto next = std::ranges::upper_bound(data_, offset, {}, &DataRange::end);
        const uint64_t data = next == data_.end() ? known_.end() : std::max(next->offset, offset);
        if (what == Seek::data) return data;
        return data == offset ? next->end() : offset;
    }

private:
    static constexpr size_t kExtentsMax = kChunkSize / kBlockSize / 2;  // the most in one chunk

    DataRange known_;
    std::vector<DataRange> data_;  // ascending, with holes between them
};

}  // namespace lumeofs::client
