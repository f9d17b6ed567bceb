// SPDX-License-Identifier: Apache-2.0
// Suggests a valid name for a mistyped one, by edit distance. Pure.
#pragma once

#include <string_view>
#include <vector>

namespace lumeofs {

// Empty if none is near enough. Of several that are equally near, the first.
std::string_view nearest_name(std::string_view typed, const std::vector<std::string_view>& known);

}  // namespace lumeofs
