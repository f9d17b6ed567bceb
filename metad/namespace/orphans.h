// SPDX-License-Identifier: Apache-2.0
// Orphans: inodes without a name that may be open. From Feature::orphan_holders on:
//
//   I35  The command that makes an orphan records the sessions that have it open. A leader ends
//        such a hold only if it knows the session's open files, or the session has ended or
//        forfeited it (metad/service/sessions/orphan_keeper.h). It frees no orphan that is held.
//
// While an orphan is held, it has InodeFlags::kHeld and its bytes count towards quotas (I22).
// Its directory can be removed, so the directory quotas are recorded when it loses its name.
// single-thread: the metad loop.
#pragma once

#include "metad/namespace/ops/op.h"

namespace lumeofs::metad {

// For an inode that has lost its last name, or is made without one. The caller saves `row`.
void orphan_unlinked(OpContext& ctx, InodeRow& row);
void orphan_created(OpContext& ctx, InodeRow& row);
// It gets a name or is freed. The caller saves `row`, which need not be an orphan.
void end_orphan(Tables& t, InodeRow& row);

}  // namespace lumeofs::metad
