// SPDX-License-Identifier: Apache-2.0
// The sessions of the `lumeofs` command, which reports success only for what is durable. A silent
// one may resume, as after Ctrl-Z, but nothing waits for it: the command has usually been killed.
#pragma once

#include <string_view>

namespace lumeofs::wire {

// OpenSession.mount of such a session. That of a mount is an absolute path.
inline constexpr std::string_view kCommandClient = "lumeofs";

}  // namespace lumeofs::wire
