// SPDX-License-Identifier: Apache-2.0
// ChunkService: requests of clients (and forwarded ones of other chunkds) as frames: decoded,
// handed to the driver, answered as ChunkReply. Everything wrong with a message is an answer, never
// an assert. PeerService half: requests between chunkds go to the driver with the
// sender's node id. single-thread: the chunkd loop.
#pragma once

#include "chunkd/replication/driver.h"
#include "chunkd/service/admission.h"
#include "common/env/request_stats.h"
#include "common/rpc/peer.h"

namespace lumeofs::chunkd {

// `peer` is who sent it. Requires: common/auth/roles.h lets it send this method.
void serve_request(replication::Driver& driver,
                   Admission& admission,
                   RequestStats& stats,
                   const Hello& peer,
                   RpcRequest request);

}  // namespace lumeofs::chunkd
