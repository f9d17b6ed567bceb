// SPDX-License-Identifier: Apache-2.0
// Complaints: between which chunkds connections fail, while metad hears both ends. One of the two
// is cut off, and neither knows which. It is the one that fails with more others. The leader's
// memory: a new leader hears all complaints again.
//
// Clients complain too. A chunkd is *unreachable* if it sends heartbeats, but neither they nor the
// leader can connect to it (metad/jobs/address_watch.h). single-thread: the metad loop.
#pragma once

#include <algorithm>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "common/base/ids.h"
#include "common/base/limits.h"

namespace lumeofs::metad {

class Complaints {
public:
    static constexpr Nanos kRemembered = 15 * kSecond;  // they are repeated every 2 s
    // For so long after a restart, failed connections say nothing about the network:
    // the chunkd and its peers have not reconnected yet.
    static constexpr Nanos kReconnecting = 5 * kSecond;

    void note(NodeId one, NodeId other, Nanos now);
    void note_restart(NodeId node, Nanos now) {
        restarted_[node] = now;
        unreachable_.erase(node);
        std::erase_if(last_, [node](const auto& one) {
            return one.first.first == node || one.first.second == node;
        });
    }
    // With how many others a connection of `node` has failed lately.
    size_t about(NodeId node, Nanos now) const;
    // With most of the others: nothing is to be put there now.
    bool is_cut_off(NodeId node, size_t others, Nanos now) const {
        const size_t failing = about(node, now);
        return failing >= 2 && 2 * failing > others;
    }
    // `one` should not expect to reach `other`.
    bool between(NodeId one, NodeId other, Nanos now) const {
        if (is_unreachable(other)) return true;
        const auto complaint = last_.find(std::minmax(one, other));
        return complaint != last_.end() && now - complaint->second <= kRemembered;
    }
    std::vector<std::pair<NodeId, NodeId>> pairs(Nanos now) const;

    void note_client(NodeId node) { by_clients_.insert(node); }
    // Those that clients have complained about since the last call.
    std::set<NodeId> take_by_clients() { return std::exchange(by_clients_, {}); }
    void note_unreachable(NodeId node) { unreachable_.insert(node); }
    void note_reached(NodeId node) { unreachable_.erase(node); }
    bool is_unreachable(NodeId node) const { return unreachable_.contains(node); }

private:
    std::set<NodeId> by_clients_, unreachable_;
    std::map<NodeId, Nanos> restarted_;
    std::map<std::pair<NodeId, NodeId>, Nanos> last_;  // the smaller number first
};

}  // namespace lumeofs::metad
