// SPDX-License-Identifier: Apache-2.0
#include "metad/service/volume_directions.h"

#include "common/wire/codec.h"
#include "common/wire/method.h"
#include "metad/leader/addresses.h"

namespace lumeofs::metad {

bool VolumeDirections::answer(ClusterView& cluster,
                              const RpcPeer& peer,
                              const RpcRequest& request,
                              Nanos now) {
    constexpr Nanos kSearchTime = 5 * kSecond;
    if (request.method != static_cast<uint16_t>(Method::session) || cluster.consensus.leader() ||
        !cluster.state.is_bootstrapped())
        return false;
    const auto message = wire::decode<wire::SessionRequest>(request.body);
    const wire::OpenSessionT* open = message ? message->op.AsOpenSession() : nullptr;
    if (open == nullptr) return false;
    const Result<uint32_t> group = group_for(cluster, peer.hello(), open->volume);
    if (!group || *group == 0) return false;
    if (now - asking_since_.try_emplace(&peer, now).first->second < kSearchTime) return false;
    request.responder.reply_ok(encoded(way_to_group(cluster, *group)));
    return true;
}

}  // namespace lumeofs::metad
