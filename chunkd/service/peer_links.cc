// SPDX-License-Identifier: Apache-2.0
#include "chunkd/service/peer_links.h"

#include <utility>

#include "common/base/log.h"

namespace lumeofs::chunkd {

PeerLinks::PeerLinks(
    Loop& loop, Transport& transport, Prng prng, NodeId self, PeerLinksEvents events)
    : loop_(loop), transport_(transport), prng_(prng), self_(self), events_(std::move(events)) {}

PeerLinks::~PeerLinks() = default;

void PeerLinks::learn(const std::vector<std::unique_ptr<wire::NodeAddressT>>& nodes) {
    for (const auto& one : nodes) {
        if (!one || one->role != static_cast<uint8_t>(Role::chunkd) || one->address.empty()) {
            continue;
        }
        const NodeId node{one->node};
        if (node == self_ || !node) continue;
        const auto state = static_cast<wire::NodeState>(one->state);
        removed_.erase(node);
        if (one->removed) removed_.insert(node);
        stopped_.erase(node);
        if (state == wire::NodeState::maintenance || state == wire::NodeState::offline)
            stopped_.insert(node);
        auto it = links_.find(node);
        if (it != links_.end()) {
            const bool anew = std::exchange(starts_[node], one->incarnation) != one->incarnation;
            if (anew && down_since_.contains(node)) down_since_[node] = loop_.now();
            const bool sleeps = it->second->is_ready() && !it->second->is_up();
            if (it->second->address() == one->address && !(anew && sleeps)) continue;
            it->second->set_address(one->address);
            it->second->reconnect();
            continue;
        }
        ConnectorOptions how;
        how.address = one->address;
        how.hello = events_.hello;
        how.silence_max = events_.silence;
        how.carries_data = true;
        ConnectorEvents on;
        on.on_up = [this, node](RpcPeer&) {
            down_since_.erase(node);
            stopped_.erase(node);
            events_.on_up(node);
        };
        on.on_down = [this, node](const Status& why) {
            LFS_LOG(debug, "link to chunkd {} ended: {}", node.value, why.to_string());
            down_since_[node] = loop_.now();
            events_.on_down(node);
        };
        auto link = std::make_unique<Connector>(
            loop_, transport_, prng_.fork(one->address), std::move(how), std::move(on));
        link->start();
        links_.emplace(node, std::move(link));
        starts_[node] = one->incarnation;
    }
}

void PeerLinks::call(
    NodeId node, Method method, Bytes body, Buffer payload, Nanos timeout, RpcDone done) {
    auto it = links_.find(node);
    if (it == links_.end()) {
        loop_.post([done = std::move(done)] {
            done({Status(Errc::disconnected, "no address of this chunkd is known"), {}, {}});
        });
        return;
    }
    it->second->call(static_cast<uint16_t>(method),
                     std::move(body),
                     std::move(payload),
                     timeout,
                     std::move(done));
}

bool PeerLinks::push(NodeId node, Method method, Bytes body) {
    auto it = links_.find(node);
    return it != links_.end() && it->second->push(static_cast<uint16_t>(method), std::move(body));
}

bool PeerLinks::is_up(NodeId node) const {
    auto it = links_.find(node);
    return it != links_.end() && it->second->is_ready();
}

bool PeerLinks::is_away(NodeId node, Nanos patience) const {
    const auto down = down_since_.find(node);
    return stopped_.contains(node) ||
           (down != down_since_.end() && loop_.now() - down->second >= patience);
}

void PeerLinks::reconnect() {
    for (auto& [node, link] : links_) link->reconnect();
}

void PeerLinks::stop() {
    for (auto& [node, link] : links_) link->stop();
    links_.clear();
}

}  // namespace lumeofs::chunkd
