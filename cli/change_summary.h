// SPDX-License-Identifier: Apache-2.0
// The line with which a recursive command says what it has changed, and where.
// Blocking; single-thread: main.
#pragma once

#include "cli/call.h"

namespace lumeofs::cli {

// Prints "lumeofs: VERB WHAT at PATH (VOLUME, METADS)" on standard error, unless JSON is wanted.
void summarize_change(const Call& call,
                      std::string_view verb,
                      const std::string& what,
                      const std::string& path);

}  // namespace lumeofs::cli
