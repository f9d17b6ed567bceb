// SPDX-License-Identifier: Apache-2.0
// The standard error for a daemon, whose reader may hang. Defined in log.cc. Thread-safe.
#pragma once

#include <string_view>

namespace lumeofs {

// Writes `text` as it is, in order with the log's lines, and waits no longer than they do.
void print_to_stderr(std::string_view text);

}  // namespace lumeofs
