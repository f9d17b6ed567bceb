// SPDX-License-Identifier: Apache-2.0
// VolumeDirections: tells a new mount the group of its volume while group 0 has no leader.
//
// The local copy of the map may be stale, so a client first gets time to find a leader elsewhere.
// The volume's own leader still checks its key and export. single-thread: the metad loop.
#pragma once

#include <map>

#include "common/rpc/peer.h"
#include "metad/leader/volume_map.h"

namespace lumeofs::metad {

class VolumeDirections {
public:
    // Returns false if the request is not answered.
    bool answer(ClusterView& cluster, const RpcPeer& peer, const RpcRequest& request, Nanos now);
    void forget(const RpcPeer& peer) { asking_since_.erase(&peer); }

private:
    std::map<const RpcPeer*, Nanos> asking_since_;
};

}  // namespace lumeofs::metad
