// SPDX-License-Identifier: Apache-2.0
// ClusterFollower: the leader of a volume does what group 0 has decided. It copies the records
// about chunkds into its own log, and brings its group to the metads that the map wants.
//
//   I30  A volume never follows group 0 backwards. Its log notes how far it has followed before it
//        acts, and a leader whose replica of group 0 is behind that does nothing.
//
// So a chunkd that is leaving by a volume's log gets no chunk from a later leader, and only then
// does that volume's "it is empty" count. single-thread: the metad loop.
#pragma once

#include "metad/namespace/records/volumes.h"
#include "metad/placement/hosts.h"
#include "metad/service/leader.h"

namespace lumeofs::metad {

std::vector<Seat> seats_of(const ConsensusStatus& group);

class ClusterFollower {
public:
    explicit ClusterFollower(Leader& leader) : leader_(leader), unsteady_at_(leader.loop.now()) {}

    void tick();

private:
    std::optional<record::FollowStep> find_difference();
    std::vector<SeatStep> find_steps();
    void hand_over_if_detached();
    void propose(const record::FollowStep& step);
    void take(const SeatStep& step);

    Leader& leader_;
    bool is_proposing_ = false;
    std::pair<uint64_t, uint64_t> alike_at_;  // the two standings when no record differed
    std::set<NodeId> under_way_;
    Nanos unsteady_at_;                     // the metad that is to lead was not well
    Nanos detached_since_ = leader_.since;  // from group 0, while another voter is not
};

}  // namespace lumeofs::metad
