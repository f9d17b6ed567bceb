// SPDX-License-Identifier: Apache-2.0
// PeerLinks: our own connections to the other chunkds. Each start of another, and our own, is met
// with a connection, since the two may have to settle writes; after silence it is closed, and made
// again for the next call. A node is up until a call or a connection shows the contrary.
// single-thread: the chunkd loop.
#pragma once

#include <functional>
#include <map>
#include <memory>

#include <set>
#include "common/base/prng.h"
#include "common/rpc/connector.h"
#include "common/wire/messages.h"
#include "common/wire/method.h"

namespace lumeofs::chunkd {

struct PeerLinksEvents {
    std::function<Hello()> hello;
    Nanos silence = 0;  // 0: links are kept
    std::function<void(NodeId)> on_up;
    std::function<void(NodeId)> on_down;
};

class PeerLinks {
public:
    PeerLinks(Loop& loop, Transport& transport, Prng prng, NodeId self, PeerLinksEvents events);
    ~PeerLinks();

    // The addresses of all nodes; other roles and ourselves are skipped.
    void learn(const std::vector<std::unique_ptr<wire::NodeAddressT>>& nodes);
    // `done` exactly once, from a later task; disconnected if there is no link.
    void call(NodeId node, Method method, Bytes body, Buffer payload, Nanos timeout, RpcDone done);
    bool push(NodeId node, Method method, Bytes body);
    bool is_up(NodeId node) const;
    // Its link has been down for so long, or metad has said that it is stopped or dead.
    bool is_away(NodeId node, Nanos patience) const;
    // All links are made anew: our hello names another incarnation.
    void reconnect();
    void stop();
    size_t count() const { return links_.size(); }
    bool is_removed(NodeId node) const { return removed_.contains(node); }

private:
    Loop& loop_;
    Transport& transport_;
    Prng prng_;
    const NodeId self_;
    PeerLinksEvents events_;
    std::map<NodeId, std::unique_ptr<Connector>> links_;
    std::map<NodeId, uint64_t> starts_;  // the newest incarnation that metad has named
    std::map<NodeId, Nanos> down_since_;
    std::set<NodeId> stopped_;
    std::set<NodeId> removed_;
};

}  // namespace lumeofs::chunkd
