// SPDX-License-Identifier: Apache-2.0
// JSON as people edit it, with comments and trailing commas. Pure.
#pragma once

#include <string>
#include <string_view>

#include "common/base/result.h"

namespace lumeofs {

inline constexpr size_t kConfigDepthMax = 16;
inline constexpr size_t kConfigContainersMax = 60'000;  // more than valid entries fit in 1 MiB

// Replaces comments (//, /* */ and #) and trailing commas with spaces, so that a parser's errors
// keep their positions. Errc::config for a text that is empty, in UTF-16 or beyond the limits.
Result<std::string> to_strict_json(std::string_view text);

}  // namespace lumeofs
