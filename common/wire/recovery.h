// SPDX-License-Identifier: Apache-2.0
// Recovery directories hold acknowledged changes that a client could not apply in place
// (docs/OUTAGES.md). Each user has a private one in the root of the volume or export. Pure.
#pragma once

#include <cstdint>
#include <string_view>

namespace lumeofs::wire {

inline constexpr std::string_view kRecoveryPrefix = "lost+found-";  // followed by the user ID
inline constexpr uint32_t kRecoveryMode = 0700;

}  // namespace lumeofs::wire
