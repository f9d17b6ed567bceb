// SPDX-License-Identifier: Apache-2.0
// Checks that a registering chunkd takes neither the address nor the identity of another server.
// single-thread: the metad loop.
#pragma once

#include "metad/service/leader.h"

namespace lumeofs::metad {

// `from` is the source address of the connection.
Status check_address(Leader& leader, const wire::RegisterT& op, const std::string& from);

// A registration ends the lease of the previous start, because the lock on the data directory
// proves that one dead. A cloned directory has its own lock. Therefore no registration from another
// address succeeds while the lease runs (Errc::busy). If the holder keeps renewing it, the newcomer
// is a clone and must exit (Errc::config), or it would take over at the holder's next restart.
//
// While no lease runs, a new address is accepted only with disks that have all the server's writes.
// An outdated copy waits (Errc::busy) until the original returns or an operator gives up on it.
//
// A clone that advertises the same address looks like a restart, until the displaced server
// registers again on its old connection. The same rule then applies to every other connection.
Status check_unique(Leader& leader,
                    const wire::RegisterT& op,
                    const std::shared_ptr<RpcPeer>& peer);

}  // namespace lumeofs::metad
