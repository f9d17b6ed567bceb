// SPDX-License-Identifier: Apache-2.0
// An outgoing SocketLink that calls nothing of NNG. The child of a fork needs it, because NNG ends
// any process that uses it after its parent did. So does a connection with small segments, because
// NNG cannot set their size. The addresses are tried in turn, each for an equal share of the time.
// single-thread: the loop.
#pragma once

#include <memory>

#include "common/env/host_lookup.h"
#include "common/rpc/socket_link.h"

namespace lumeofs {

// The handshake's `finished` comes from a later task.
void dial_socket(std::shared_ptr<NngHub> hub, NngHandshake handshake, Result<Hosts> addresses);

}  // namespace lumeofs
