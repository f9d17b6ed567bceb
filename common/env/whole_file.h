// SPDX-License-Identifier: Apache-2.0
// Reads a local file to its end, also one without a size, such as a pipe or a file in /proc.
// Code that runs in the simulator uses read_file() instead. Blocking; thread-safe.
#pragma once

#include <cstdint>
#include <string>

#include "common/base/result.h"

namespace lumeofs {

// Errc::inval: it has more than `size_max` bytes.
Result<std::string> read_whole_file(const std::string& path, size_t size_max = SIZE_MAX);

}  // namespace lumeofs
