// SPDX-License-Identifier: Apache-2.0
// The rows of a staged cut become the tree of a site that follows. Inodes keep their numbers, and
// names their cookies; chunks, rules, snapshots and the trash are this site's own.
//
// The rows come in no useful order, and no command may leave a circle of directories, or a sum
// charged to one that is gone. So there are two passes:
//   detach  Names that go are removed. Each inode that moves or goes is charged to the root, and
//           new directories are made there.
//   attach  Everything gets its place. Each parent is then the final one or the root.
// In between the tree is no moment of anything. Nobody is shown it: see mirror_service.h.
// A row may come twice. A row that makes no sense is a complaint, and is passed over.
// single-thread: the metad loop.
#pragma once

#include "metad/namespace/mirror/mirror_state.h"
#include "metad/namespace/ops/op.h"

namespace lumeofs::metad {

// All that can be told without the tree.
bool is_well_formed(const wire::MirrorPageT& page);
// Goes on in the present page, as far as one command may, and moves the place in `mirror`.
void apply_mirror_rows(OpContext& ctx, wire::MirrorStateT& mirror);

}  // namespace lumeofs::metad
