// SPDX-License-Identifier: Apache-2.0
// Capabilities: metad's word to the chunkds that a session may use a chunk.
//
//   I26  A chunkd with keys reads and writes for a client only what a metad has sealed for that
//        chunkd, that chunk, that credential and that session, and only until the time named.
//
// A seal does not cover the configuration of the chunk. That is a hint: a chunkd learns epochs from
// metad alone. So a capability outlasts a change of the primary. Pure.
#pragma once

#include "common/auth/secret.h"
#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/wire/messages.h"

namespace lumeofs::auth {

inline constexpr Nanos kCapabilityLife = kMinute;

// `sealer` has the seal_secret() of that node.
void add_seal(Signer& sealer, NodeId node, uint64_t chunk, wire::CapabilityT* capability);
bool has_seal(Signer& sealer, NodeId node, uint64_t chunk, const wire::CapabilityT& capability);

}  // namespace lumeofs::auth
