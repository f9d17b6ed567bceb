// SPDX-License-Identifier: Apache-2.0
#include "metad/leader/cluster_settings.h"

#include <fmt/format.h>

#include <algorithm>

#include "metad/leader/core.h"

namespace lumeofs::metad {

SettingValues stored_settings(const Records& records) {
    SettingValues values;
    for (const SettingSpec& spec : setting::kAll) {
        if (const auto stored = record::Setting::load(records, spec))
            values.set(spec, stored->value);
    }
    return values;
}

ReplicaGoal replica_goal(const Records& records,
                         const ClusterRow& now,
                         const ServiceSettings& own) {
    const auto in_file = [&own](const SettingSpec& spec) {
        return static_cast<uint32_t>(own.file.get(spec));
    };
    const auto usual = record::Setting::load(records, setting::kDefaultReplicas);
    const auto least = record::Setting::load(records, setting::kMinWriteReplicas);
    const bool grows = own.grow_replicas && (now.min_write_replicas == 1 || least);
    ReplicaGoal goal{
        now.default_replicas, now.min_write_replicas, least.has_value(), grows || usual || least};
    if (grows) goal.usual = std::max(goal.usual, in_file(setting::kDefaultReplicas));
    if (usual) goal.usual = static_cast<uint32_t>(usual->value);
    if (grows)
        goal.least =
            std::max(goal.least, std::min(in_file(setting::kMinWriteReplicas), goal.usual));
    if (least) goal.least = static_cast<uint32_t>(least->value);
    // Two simultaneous commands may each have been valid alone. The safer one wins.
    goal.usual = std::max(goal.usual, goal.least);
    return goal;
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
