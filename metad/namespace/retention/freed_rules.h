// SPDX-License-Identifier: Apache-2.0
// The last policy, quota and trash time of an inode that only snapshots have, for a rollback.
//
// From Feature::whole_rollbacks on, freeing an inode stores its rule in the history, as an extended
// attribute with an empty name (History::keep_rule). No listing shows it. Its value is six 64-bit
// little-endian numbers, followed by the text of the policy, if any: the soft and hard limits of
// bytes and of inodes, the trash time and the grace period. A time of -1 is not set.
// single-thread: the metad loop.
#pragma once

#include "metad/namespace/tables/tables.h"

namespace lumeofs::metad {

// Before the inode is freed.
void remove_rule(Tables& t, InodeId ino);
// The inode's present rule, or else its last one. `snapshot` must have the inode.
RuleRow last_rule(Tables& t, InodeId ino, uint64_t snapshot);

}  // namespace lumeofs::metad
