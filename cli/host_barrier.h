// SPDX-License-Identifier: Apache-2.0
// The barrier before a command destroys data: in `cp -r a b && lumeofs rm -r /a`, the command has
// a session of its own and would overtake the copy. So this host's mounts of the volume first
// confirm that their changes are durable.
//
// A mount is asked by a child process, which is abandoned at a deadline. Mounts that the caller may
// not use hold no changes of the caller. A lack of space is no obstacle, as deleting is its cure.
// Blocking; single-thread: main.
#pragma once

#include <optional>

#include "cli/call.h"

namespace lumeofs::cli {

// An error if a mount has lost changes or does not confirm, unless the command has --anyway.
// `group`: that of the volume, if a session has told it.
ApiAnswer sync_host_mounts(Call& call, std::optional<uint32_t> group = {});

}  // namespace lumeofs::cli
