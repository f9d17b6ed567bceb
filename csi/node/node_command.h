// SPDX-License-Identifier: Apache-2.0
// The commands that run on each node: `node` is the kubelet's plugin, and `guard` runs the clients.
// Each keeps the mounts alive while the other is replaced. single-thread: main.
#pragma once

#include <vector>

#include "common/config/command_line.h"

namespace lumeofs::csi {

std::vector<CommandSyntax> node_commands();
int run_node_command(const CommandLine& given);  // returns the exit status

}  // namespace lumeofs::csi
