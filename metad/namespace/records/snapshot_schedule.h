// SPDX-License-Identifier: Apache-2.0
// SnapshotSchedule: the order to snapshot a directory at one interval.
//
// The kind is `snapshot_schedule`. The node is the directory's inode, and the word is the interval.
// The amount has `keep` in its low 12 bits, and `after` above them. From format 4 on, `until` has
// `lock`.
// Pure.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "metad/namespace/records/records.h"

namespace lumeofs::metad::record {

struct SnapshotSchedule {
    static constexpr uint64_t kKeepMax = 4'000;

    InodeId dir = {};
    Nanos every = 0;
    uint64_t keep = 0;
    uint64_t after = 0;  // the log index of its creation: no earlier snapshot is its own
    Nanos lock = 0;      // each snapshot is locked for so long

    bool operator==(const SnapshotSchedule&) const = default;
    std::string interval() const;  // "90m"

    static std::optional<SnapshotSchedule> load(const Records& records, InodeId dir, Nanos every);
    static std::vector<SnapshotSchedule> load_all(
        const Records& records);  // by `dir`, then `every`
    RecordChange save() const;
    RecordChange erase() const { return save().as_erasure(); }
};

}  // namespace lumeofs::metad::record
