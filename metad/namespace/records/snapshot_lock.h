// SPDX-License-Identifier: Apache-2.0
// SnapshotLock: the time before which a snapshot cannot be removed (snapshot_locks.h).
//
// The kind is `snapshot_lock`. The node is the snapshot's number, and the amount is that time.
// Apply refuses an earlier time, and erases the record with the snapshot. TreeReads reads it.
// Pure.
#pragma once

#include "metad/namespace/records/records.h"

namespace lumeofs::metad::record {

struct SnapshotLock {
    uint64_t snapshot = 0;
    Nanos until = 0;  // cluster time

    RecordChange save() const {
        return RecordChange({.kind = wire::DirectiveKind::snapshot_lock,
                             .node = NodeId{snapshot},
                             .amount = static_cast<uint64_t>(until)});
    }
};

}  // namespace lumeofs::metad::record
