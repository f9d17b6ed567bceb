// SPDX-License-Identifier: Apache-2.0
// A SocketLink on a stream of NNG. NNG's operations exchange the hellos, and send whatever has to
// wait; they hold the link while they are under way (nng_aio.h). Only a peer that has logged in
// is worth the search for the descriptor (nng_descriptor.h), and doorway.h bounds the others.
// single-thread: the loop.
#pragma once

#include <memory>

#include "common/rpc/socket_link.h"

namespace lumeofs {

void start_nng_link(std::shared_ptr<NngHub> hub, NngStreamPtr stream, NngHandshake handshake);

}  // namespace lumeofs
