// SPDX-License-Identifier: Apache-2.0
// An outgoing connection on a plain socket. It calls nothing of NNG, and does all its work on the
// loop. The child of a fork needs it, because NNG ends any process that uses it after its parent
// did. So does a connection with small segments, because NNG cannot set their size.
// The addresses are tried in turn, each for an equal share of the time.
// single-thread: the loop, which must be able to watch descriptors.
#pragma once

#include <memory>

#include "common/env/host_lookup.h"
#include "common/rpc/nng_link.h"

namespace lumeofs {

// The handshake's `finished` comes from a later task.
void dial_socket(std::shared_ptr<NngHub> hub, NngHandshake handshake, Result<Hosts> addresses);

}  // namespace lumeofs
