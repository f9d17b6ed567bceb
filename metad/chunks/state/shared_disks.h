// SPDX-License-Identifier: Apache-2.0
// SharedDisks: divides the space of a file system evenly among the data directories on it, so that
// sums over chunkds count it once. File system IDs are compared only within one host,
// because cloned machines have equal ones. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "common/wire/messages.h"
#include "metad/chunks/state/class_space.h"

namespace lumeofs::metad {

struct NodeSpace {
    uint64_t total = 0, free = 0;
};

class SharedDisks {
public:
    void add(const std::string& host, const std::vector<wire::DiskInfoT>& disks) {
        for (const wire::DiskInfoT& disk : disks) {
            if (disk.file_system != 0) ++directories_[{disk.file_system, host}];
        }
    }

    // Requires: all nodes of the sum were added.
    NodeSpace share_of(const std::string& host,
                       const std::vector<wire::DiskInfoT>& disks,
                       NodeSpace reported) const {
        for (const wire::DiskInfoT& disk : disks) {
            const auto found = directories_.find({disk.file_system, host});
            if (found == directories_.end()) continue;
            const auto of_others = [count = found->second](uint64_t all) {
                return all - all / count;
            };
            reported.total -= std::min(reported.total, of_others(disk.total_bytes));
            reported.free -= std::min(reported.free, of_others(disk.unallocated_bytes));
        }
        return reported;
    }

    // The same for the node's disks of one class.
    ClassSpace class_share(const std::string& host,
                           std::vector<wire::DiskInfoT> disks,
                           StorageClass only) const {
        std::erase_if(disks, [only](const auto& disk) { return disk.storage_class != only.value; });
        const ClassSpace all = class_space(disks, only);
        const NodeSpace own = share_of(host, disks, {all.total, all.free});
        return {own.total, all.used, own.free, all.disks};
    }

private:
    std::map<std::pair<uint64_t, std::string>, uint64_t> directories_;
};

}  // namespace lumeofs::metad
