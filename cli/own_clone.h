// SPDX-License-Identifier: Apache-2.0
// `lumeofs clone` for a user without a key. It makes the system calls of cp(1) on a mount, so it
// has exactly that user's rights and quotas, and sees the mount's unsynced writes.
//
// The clone gets its name when it is whole, and replaces nothing. A tree is called .clone-NUMBER
// until then. Blocking; single-thread: main, apart from the workers of the copy.
#pragma once

#include "cli/call.h"

namespace lumeofs::cli {

int clone_through_mount(Call& call);

}  // namespace lumeofs::cli
