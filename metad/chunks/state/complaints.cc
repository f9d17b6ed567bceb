// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/state/complaints.h"

#include <algorithm>

namespace lumeofs::metad {

void Complaints::note(NodeId one, NodeId other, Nanos now) {
    for (const NodeId node : {one, other}) {
        const auto restart = restarted_.find(node);
        if (restart != restarted_.end() && now - restart->second < kReconnecting) return;
    }
    std::erase_if(last_,
                  [now](const auto& complaint) { return now - complaint.second > kRemembered; });
    last_[std::minmax(one, other)] = now;
}

size_t Complaints::about(NodeId node, Nanos now) const {
    return static_cast<size_t>(
        std::count_if(last_.begin(), last_.end(), [&](const auto& complaint) {
            const auto& [pair, at] = complaint;
            return now - at <= kRemembered && (pair.first == node || pair.second == node);
        }));
}

std::vector<std::pair<NodeId, NodeId>> Complaints::pairs(Nanos now) const {
    std::vector<std::pair<NodeId, NodeId>> result;
    for (const auto& [pair, at] : last_) {
        if (now - at <= kRemembered) result.push_back(pair);
    }
    return result;
}

}  // namespace lumeofs::metad
