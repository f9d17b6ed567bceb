// SPDX-License-Identifier: Apache-2.0
// The limit on the depth of the tree. Each commit updates the sums of all ancestors, so runaway
// nesting would slow the metads. Enforced from cluster format 2 on. single-thread: the metad loop.
#pragma once

#include "metad/namespace/tables/tables.h"

namespace lumeofs::metad {

// May `parent` get a new subdirectory?
Errc check_depth_of_new(Tables& t, InodeId parent);

// May `moved` go into `new_parent`? The search for its deepest directory is bounded. A tree that is
// too large for it may move near the root; elsewhere the result is Errc::xdev, and mv(1) copies.
Errc check_depth_of_move(Tables& t, const InodeRow& moved, InodeId new_parent);

}  // namespace lumeofs::metad
