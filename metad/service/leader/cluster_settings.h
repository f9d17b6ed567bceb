// SPDX-License-Identifier: Apache-2.0
// The values of `lumeofs config set`, and their effect on a leader.
//
// Each is a directive of kind `setting`, with the key as its word and the value as its amount.
// Group 0 decides, and each volume copies the rows into its own log (cluster_follower.h).
//
// The numbers of replicas are state, so withdrawing their row would change nothing. `config unset`
// therefore stores the value of the leader's file, marked with kSettingFromFile.
// single-thread: the metad loop.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "common/base/settings.h"
#include "metad/namespace/tables/rows.h"

namespace lumeofs::metad {

class Leader;
struct ServiceSettings;

inline constexpr uint64_t kSettingFromFile = uint64_t{1} << 62;

struct StoredSetting {
    uint64_t value = 0;
    bool is_from_file = false;
};
std::optional<StoredSetting> stored_setting(const std::vector<DirectiveRow>& directives,
                                            const SettingSpec& spec);
SettingValues stored_settings(const std::vector<DirectiveRow>& directives);

// The numbers of replicas that a group is to reach; see replica_growth.h.
struct ReplicaGoal {
    uint32_t usual = 0, least = 0;  // default_replicas and min_write_replicas
    bool is_least_stored = false;
    bool is_pursued = false;  // otherwise the numbers are those of the state, and stay
};
ReplicaGoal replica_goal(const std::vector<DirectiveRow>& directives,
                         const ClusterRow& now,
                         const ServiceSettings& file);

// Gives the leader the stored values of the live settings, or else those of its file.
void apply_settings(Leader& leader, const ServiceSettings& file);
// For HeartbeatReply.settings; empty if no key of the chunkds is set.
std::string chunkd_settings_text(const std::vector<DirectiveRow>& directives);

}  // namespace lumeofs::metad
