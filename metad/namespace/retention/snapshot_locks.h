// SPDX-License-Identifier: Apache-2.0
// Locked snapshots. A lock is a record (records/snapshot_lock.h) that goes with its snapshot.
//
//   I44  A locked snapshot keeps its name and contents until the retention clock has passed the
//        end of its lock. That end never moves back, and only the leader sets it.
//
// Its directory cannot be removed, as that of any snapshot. A mirror is the exception to that rule,
// so it stages no removal of such a directory, and no lock begins while pages are staged.
// single-thread: the metad loop.
#pragma once

#include "metad/namespace/ops/op.h"

namespace lumeofs::metad {

// Errc::perm, with the end of the lock.
Status check_unlocked(Tables& t, const SnapshotRow& snapshot);
Status check_none_locked(Tables& t, InodeId dir);
Status check_lockable(Tables& t, InodeId dir);
void save_lock(OpContext& ctx, uint64_t snapshot, Nanos until);  // by the cluster's time
Reply extend_lock(OpContext& ctx, const wire::ApplyDirectiveT& op);
// Every removal of a snapshot. Requires: check_unlocked().
void remove_snapshot_row(Tables& t, const SnapshotRow& snapshot);

}  // namespace lumeofs::metad
