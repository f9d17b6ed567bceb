// SPDX-License-Identifier: Apache-2.0
// `lumeofs-csi controller`: its options, its server and its background work.
#pragma once

#include "common/config/command_line.h"

namespace lumeofs::csi {

CommandSyntax controller_command();
int run_controller_command(const CommandLine& given);

}  // namespace lumeofs::csi
