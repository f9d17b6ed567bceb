// SPDX-License-Identifier: Apache-2.0
#include "metad/leader/cluster_settings.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/words.h"
#include "metad/leader/core.h"

namespace lumeofs::metad {

SettingValues stored_settings(const Records& records) {
    SettingValues values;
    for (const SettingSpec& spec : setting::kAll) {
        if (const auto stored = record::Setting::load(records, spec))
            values[spec.key] = stored->value;
    }
    return values;
}

ReplicaGoal replica_goal(const Records& records,
                         const ClusterRow& now,
                         const ServiceSettings& file) {
    const auto usual = record::Setting::load(records, setting::kDefaultReplicas);
    const auto least = record::Setting::load(records, setting::kMinWriteReplicas);
    const bool grows = file.grow_replicas && (now.min_write_replicas == 1 || least);
    ReplicaGoal goal{
        now.default_replicas, now.min_write_replicas, least.has_value(), grows || usual || least};
    if (grows) goal.usual = std::max(goal.usual, file.default_replicas);
    if (usual) goal.usual = static_cast<uint32_t>(usual->value);
    if (grows) goal.least = std::max(goal.least, std::min(file.min_write_replicas, goal.usual));
    if (least) goal.least = static_cast<uint32_t>(least->value);
    // Two simultaneous commands may each have been valid alone. The safer one wins.
    goal.usual = std::max(goal.usual, goal.least);
    return goal;
}

void apply_settings(LeaderCore& leader, const ServiceSettings& file) {
    const Records& records = leader.records();
    const auto time_of = [&records](const SettingSpec& spec, Nanos unit, Nanos in_file) {
        const auto stored = record::Setting::load(records, spec);
        return stored ? static_cast<Nanos>(stored->value) * unit : in_file;
    };
    ServiceSettings& live = leader.settings;
    live.node_timeout = time_of(setting::kNodeTimeout, kMillisecond, file.node_timeout);
    live.trash = time_of(setting::kTrashDays, kDay, file.trash);
    const auto rate = record::Setting::load(records, setting::kRecoveryRate);
    live.recovery_rate = rate ? rate->value * kMegabyte : file.recovery_rate;
}

std::string chunkd_settings_text(const Records& records) {
    std::string text;
    for (const SettingSpec& spec : setting::kAll) {
        if (spec.daemon != SettingSpec::chunkd) continue;
        if (const auto stored = record::Setting::load(records, spec))
            text += fmt::format("{}\"{}\":{}", text.empty() ? "{" : ",", spec.key, stored->value);
    }
    return text.empty() ? text : text + "}";
}

}  // namespace lumeofs::metad
