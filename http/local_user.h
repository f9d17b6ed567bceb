// SPDX-License-Identifier: Apache-2.0
// The user at the other end of a TCP connection within this host, as the kernel tells it.
// Blocking; thread-safe.
#pragma once

#include <sys/types.h>

#include <optional>

namespace lumeofs::http {

std::optional<uid_t> user_of_peer(int socket);
// Root, the user of this program, or a member of the group lumeofs.
bool is_trusted(uid_t user);

}  // namespace lumeofs::http
