// SPDX-License-Identifier: Apache-2.0
#include "metad/service/leader/cluster_settings.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/words.h"
#include "metad/service/leader/leader.h"

namespace lumeofs::metad {

std::optional<StoredSetting> stored_setting(const std::vector<DirectiveRow>& directives,
                                            const SettingSpec& spec) {
    // The rows ascend by kind.
    auto at = std::ranges::lower_bound(directives, Directive::setting, {}, &DirectiveRow::kind);
    for (; at != directives.end() && at->kind == Directive::setting; ++at) {
        const DirectiveRow& row = *at;
        if (row.word != spec.key) continue;
        return StoredSetting{std::clamp(row.amount & ~kSettingFromFile, spec.low, spec.high),
                             (row.amount & kSettingFromFile) != 0};
    }
    return std::nullopt;
}

SettingValues stored_settings(const std::vector<DirectiveRow>& directives) {
    SettingValues values;
    for (const SettingSpec& spec : setting::kAll) {
        if (const auto stored = stored_setting(directives, spec)) values[spec.key] = stored->value;
    }
    return values;
}

ReplicaGoal replica_goal(const std::vector<DirectiveRow>& directives,
                         const ClusterRow& now,
                         const ServiceSettings& file) {
    const auto usual = stored_setting(directives, setting::kDefaultReplicas);
    const auto least = stored_setting(directives, setting::kMinWriteReplicas);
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

void apply_settings(Leader& leader, const ServiceSettings& file) {
    const std::vector<DirectiveRow>& directives = leader.directives();
    const auto time_of = [&directives](const SettingSpec& spec, Nanos unit, Nanos in_file) {
        const auto stored = stored_setting(directives, spec);
        return stored ? static_cast<Nanos>(stored->value) * unit : in_file;
    };
    ServiceSettings& live = leader.settings;
    live.node_timeout = time_of(setting::kNodeTimeout, kMillisecond, file.node_timeout);
    live.trash = time_of(setting::kTrashDays, kDay, file.trash);
    const auto rate = stored_setting(directives, setting::kRecoveryRate);
    live.recovery_rate = rate ? rate->value * kMegabyte : file.recovery_rate;
    leader.pace.set_rate(live.recovery_rate);
}

std::string chunkd_settings_text(const std::vector<DirectiveRow>& directives) {
    std::string text;
    for (const SettingSpec& spec : setting::kAll) {
        if (spec.daemon != SettingSpec::chunkd) continue;
        if (const auto stored = stored_setting(directives, spec))
            text += fmt::format("{}\"{}\":{}", text.empty() ? "{" : ",", spec.key, stored->value);
    }
    return text.empty() ? text : text + "}";
}

}  // namespace lumeofs::metad
