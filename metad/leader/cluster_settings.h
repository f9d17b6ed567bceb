// SPDX-License-Identifier: Apache-2.0
// The values of `lumeofs config set`, and their effect on a leader.
//
// Each is a record::Setting. Group 0 decides, and each volume copies the records into its own log
// (cluster_follower.h).
// single-thread: the metad loop.
#pragma once

#include <string>

#include "common/base/settings.h"
#include "metad/namespace/records/settings.h"

namespace lumeofs::metad {

struct ServiceSettings;

SettingValues stored_settings(const Records& records);

// The numbers of replicas that a group is to reach; see replica_growth.h.
struct ReplicaGoal {
    uint32_t usual = 0, least = 0;  // default_replicas and min_write_replicas
    bool is_least_stored = false;
    bool is_pursued = false;  // otherwise the numbers are those of the state, and stay
};
ReplicaGoal replica_goal(const Records& records, const ClusterRow& now, const ServiceSettings& own);

// For HeartbeatReply.settings; empty if no key of the chunkds is set.
std::string chunkd_settings_text(const Records& records);

}  // namespace lumeofs::metad
