// SPDX-License-Identifier: Apache-2.0
// VolumeFacts: the reports of the metads about one volume.
// Plain values; thread-compatible.
#pragma once

#include <map>
#include <string>
#include <vector>
#include "common/admin/json.h"
#include "metad/leader/volume_map.h"
#include "metad/placement/hosts.h"

namespace lumeofs::metad {

// A volume besides `default`.
struct VolumeFacts {
    Volume volume;
    Json share;                       // what its leader says (volume_ways.cc); null: nobody leads
    std::map<NodeId, Json> replicas;  // what each metad says that has files of it

    NodeId leader() const { return NodeId{share["leader"].number()}; }
    // As its followers say. It may serve, though it has not answered the survey.
    NodeId followed() const;
    std::vector<NodeId> not_empty() const;  // a replica that is not open may have anything
    std::vector<Seat> seats() const;
};

// Of a replica that a metad has told of. The greater one has more, as in an election.
std::pair<uint64_t, uint64_t> end_of_log(const Json& replica);
std::string names_of(const std::vector<NodeId>& metads);

}  // namespace lumeofs::metad
