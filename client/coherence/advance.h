// SPDX-License-Identifier: Apache-2.0
// Advance: the one call that follows any event of an open file. The state machines of the file
// (inode/inode.h) never call each other. Each reads facts of the others, and Mount::advance() takes
// their steps in a fixed order:
//
//   1. write-back  Flusher::step
//   2. lease       Leases::step; after a step that may enable another one, from 1 again
//   3. pages       Pages::step
//   4. opens       OpenFiles::close_if_unused, once the lease is idle
//
// The write-back is first because the lease can end only after it. The pages follow the lease that
// covers them. A step depends on the state alone, so an extra call does no harm.
//
// It runs callbacks, and may be called from them. The caller must therefore have settled the file's
// state, and must read it again afterwards. single-thread: the loop.
#pragma once

#include <functional>

#include "client/inode/inode.h"

namespace lumeofs::client {

using Advance = std::function<void(const InodePtr&)>;

}  // namespace lumeofs::client
