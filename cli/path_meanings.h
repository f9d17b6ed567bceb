// SPDX-License-Identifier: Apache-2.0
// Decides whether each path of a command line is one of this host or starts at the root of the
// volume. Every command passes through here; docs/INPUT.md has the rules.
//
// A command that changes anything is refused if both are possible and differ. Whether both are
// possible depends on the name that leads into the mount and not on the file, so that a repeated
// `rm` cannot reach a second file.
// Blocking; single-thread: main.
#pragma once

#include "cli/arguments.h"

namespace lumeofs::cli {

struct PathMeaning {
    std::string description;
    std::string command;  // has only this meaning; empty if LumeoFS cannot act on it
};

// The arguments with paths from the root, directed to the cluster and volume of their mount.
// A refusal for ambiguity fills `meanings`. Contacts neither a mount nor a cluster unless a path,
// or the working directory that stands for one, leads into a mount.
Result<Arguments> resolve_paths(const Arguments& typed, std::vector<PathMeaning>* meanings);
// Prints the refusal, and returns the exit status.
int refuse_paths(const Call& call, const Status& why, const std::vector<PathMeaning>& meanings);

}  // namespace lumeofs::cli
