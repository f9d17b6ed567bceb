// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/volumes/volume_facts.h"
#include <fmt/format.h>
#include "common/base/words.h"

namespace lumeofs::metad {

NodeId VolumeFacts::followed() const {
    for (const auto& [node, said] : replicas) {
        if (const NodeId other{said["follows"].number()}) return other;
    }
    return {};
}

std::vector<NodeId> VolumeFacts::not_empty() const {
    std::vector<NodeId> metads;
    for (const auto& [node, said] : replicas) {
        if (said["last_index"].is_null() || said["last_index"].number() != 0)
            metads.push_back(node);
    }
    return metads;
}

std::vector<Seat> VolumeFacts::seats() const {
    std::vector<Seat> all;
    for (const Json& one : share["seats"].items())
        all.push_back({NodeId{one["node"].number()}, one["votes"].flag(), one["well"].flag()});
    return all;
}

std::pair<uint64_t, uint64_t> end_of_log(const Json& replica) {
    return {replica["last_term"].number(), replica["last_index"].number()};
}

std::string names_of(const std::vector<NodeId>& metads) {
    std::vector<std::string> names;
    names.reserve(metads.size());
    for (NodeId node : metads) names.push_back(metad_name(node));
    return fmt::format("{}", fmt::join(names, ","));
}

}  // namespace lumeofs::metad
