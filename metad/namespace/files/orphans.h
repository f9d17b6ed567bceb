// SPDX-License-Identifier: Apache-2.0
// Orphans: inodes without a name that may be open. From Feature::orphan_holders on:
//
//   I35  The command that makes an orphan records the sessions that have it open. A leader ends
//        such a hold only if it knows the session's open files, or the session has ended or
//        forfeited it (metad/sessions/orphan_keeper.h). It frees no orphan that is held.
//
// An orphan with an *active* holder has InodeFlags::kHeld; its bytes count towards quotas (I22).
// From Feature::dormant_holders on, a dormant session is not active: it keeps the data, but blocks
// nobody's writes. Apply sets the flag from the replicated state whenever the holders change, and
// when the leader asks because one has become dormant or has returned. A return may exceed a quota.
//
// Its directory can be removed, so an orphan's quotas are recorded when it loses its name.
// single-thread: the metad loop.
#pragma once

#include "metad/namespace/ops/op.h"

namespace lumeofs::metad {

// For an inode that has lost its last name, or is made without one. The caller saves `row`.
void orphan_unlinked(OpContext& ctx, InodeRow& row);
void orphan_created(OpContext& ctx, InodeRow& row);
// It gets a name or is freed. The caller saves `row`, which need not be an orphan.
void end_orphan(Tables& t, InodeRow& row);
bool has_active_holder(Tables& t, InodeId orphan);

}  // namespace lumeofs::metad
