// SPDX-License-Identifier: Apache-2.0
// How `lumeofs upgrade mount` reaches a mount: it reads an attribute whose name is one of these
// prefixes and the new options. The value is JSON: {"release", "pause_ms"}, or {"error"}.
//
// Options name files that the client writes. So the root of a container must not give them to a
// client outside it.
#pragma once

#include <string_view>

namespace lumeofs {

// The kernel requires CAP_SYS_ADMIN for it.
inline constexpr std::string_view kUpgradeByAdministrator = "trusted.lumeofs.upgrade:";
// For the user who runs the client, in its mount namespace.
inline constexpr std::string_view kUpgradeByOwner = "system.lumeofs.upgrade:";

}  // namespace lumeofs
