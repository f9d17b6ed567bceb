// SPDX-License-Identifier: Apache-2.0
// UserBytes: how many bytes of something each user of a mount has. Few users have any at a time.
// Pure; guarded by its owner.
#pragma once

#include <algorithm>
#include <cstdint>
#include <vector>

#include "common/base/assert.h"

namespace lumeofs::client {

class UserBytes {
public:
    uint64_t of(uint32_t user) const {
        const auto row = std::ranges::find(rows_, user, &Row::user);
        return row == rows_.end() ? 0 : row->bytes;
    }
    uint64_t total() const { return total_; }

    void add(uint32_t user, uint64_t bytes) {
        if (bytes == 0) return;
        total_ += bytes;
        const auto row = std::ranges::find(rows_, user, &Row::user);
        if (row == rows_.end()) return rows_.push_back({user, bytes});
        row->bytes += bytes;
    }
    void remove(uint32_t user, uint64_t bytes) {
        if (bytes == 0) return;
        total_ -= bytes;
        const auto row = std::ranges::find(rows_, user, &Row::user);
        LFS_ASSERT(row != rows_.end() && row->bytes >= bytes);
        row->bytes -= bytes;
        if (row->bytes == 0) rows_.erase(row);
    }

private:
    struct Row {
        uint32_t user = 0;
        uint64_t bytes = 0;
    };
    std::vector<Row> rows_;
    uint64_t total_ = 0;
};

}  // namespace lumeofs::client
