// SPDX-License-Identifier: Apache-2.0
// A command with the operand MORE runs once for each of its paths. Blocking; single-thread: main.
#pragma once

#include <functional>

#include "cli/arguments.h"

namespace lumeofs::cli {

// Nothing runs unless every path has one meaning. Returns the exit status.
int run_for_each_path(const Arguments& typed, const std::function<int(const Arguments&)>& run);

}  // namespace lumeofs::cli
