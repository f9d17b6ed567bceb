// SPDX-License-Identifier: Apache-2.0
// The raw space of one chunkd by storage class, from the disks in its heartbeat. Pure.
#pragma once

#include <algorithm>
#include <map>
#include <vector>

#include "common/base/limits.h"
#include "common/base/storage_class.h"
#include "common/wire/messages.h"

namespace lumeofs::metad {

struct ClassSpace {
    uint64_t total = 0, used = 0, free = 0;
    uint32_t disks = 0;
};

// Class 0 stands for all disks. A draining disk adds only to `used`.
inline ClassSpace class_space(const std::vector<wire::DiskInfoT>& disks, StorageClass wanted) {
    ClassSpace space;
    for (const wire::DiskInfoT& disk : disks) {
        if (disk.failed || (wanted && disk.storage_class != wanted.value)) continue;
        space.used += disk.used_bytes;
        if (disk.draining) continue;
        space.total += disk.total_bytes;
        space.free += disk.free_bytes;
        ++space.disks;
    }
    return space;
}

// One whose disks can all take a chunk. The chunkd moves growing chunks there from full disks.
inline bool has_class_with_room(const std::vector<wire::DiskInfoT>& disks) {
    std::map<uint64_t, bool> is_full;
    for (const wire::DiskInfoT& disk : disks) {
        if (!disk.failed) is_full[disk.storage_class] |= disk.free_bytes < kChunkSize;
    }
    return is_full.empty() ||
           std::ranges::any_of(is_full, [](const auto& one) { return !one.second; });
}

}  // namespace lumeofs::metad
