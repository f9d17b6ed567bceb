// SPDX-License-Identifier: Apache-2.0
// Configuration that is not in effect, from the daemons' accounts (settings.h).
#include <fmt/format.h>

#include "common/base/settings.h"
#include "metad/admin/health/diagnose.h"

namespace lumeofs::metad {
namespace {

std::string first_names(const std::vector<std::string>& names) {
    constexpr ptrdiff_t kNamed = 3;
    if (std::ssize(names) <= kNamed) return fmt::format("{}", fmt::join(names, ", "));
    return fmt::format("{} and {} more",
                       fmt::join(names.begin(), names.begin() + kNamed, ", "),
                       std::ssize(names) - kNamed);
}

void diagnose_setting(const Facts& facts, const SettingSpec& spec, std::vector<Problem>& found) {
    std::vector<std::string> ignored, overridden, pending;
    std::string first_ignored;
    for (const auto& [name, seen] : facts.seen) {
        const auto reported = seen.status.settings.find(spec.key);
        if (!seen.fresh || reported == seen.status.settings.end()) continue;
        const DaemonStatus::Setting& own = reported->second;
        const uint64_t target = own.target, file = own.file.value_or(target);
        if (spec.effect == SettingSpec::at_start && own.value != target) pending.push_back(name);
        if (file == target) continue;
        const std::string text = fmt::format("{} on {}", file, name);
        if (!own.is_set) {
            if (ignored.empty()) first_ignored = std::to_string(file);
            ignored.push_back(text);
        } else if (file != spec.fallback || setting::counts_replicas(spec)) {
            // `lumeofs join` writes the defaults of the other keys; nobody has chosen them.
            overridden.push_back(text);
        }
    }
    const std::string key(spec.key);
    if (!ignored.empty()) {
        found.push_back(
            {"CONFIG_IGNORED",
             key,
             fmt::format("{} has no effect in the file: {}", key, first_names(ignored)),
             {{"to apply it", fmt::format("lumeofs config set {} {}", key, first_ignored)},
              {"or remove it from the file; to see the value in effect", "lumeofs config get"}}});
    }
    if (!overridden.empty()) {
        found.push_back(
            {"CONFIG_OVERRIDDEN",
             key,
             fmt::format("the cluster's {} overrides the file: {}", key, first_names(overridden)),
             {{"remove it from the file, or return to the files", "lumeofs config unset " + key}}});
    }
    if (!pending.empty()) {
        found.push_back({"CONFIG_PENDING",
                         key,
                         fmt::format("the new {} needs a restart of {}", key, first_names(pending)),
                         {{"restart the nodes one at a time", "lumeofs upgrade --all"}}});
    }
}

}  // namespace

void diagnose_settings(const Facts& facts, std::vector<Problem>& found) {
    for (const SettingSpec& spec : setting::kAll) diagnose_setting(facts, spec, found);
    for (const auto& [name, seen] : facts.seen) {
        if (!seen.fresh || !seen.status.history_trouble) continue;
        found.push_back(
            {"CONFIG_IGNORED",
             name,
             name + " " + *seen.status.history_trouble,
             {{"make it writable, or set history_file to a path off the metadata disk", ""}},
             "if it starts before its disk is mounted, it may create a new, empty cluster"});
    }
}

}  // namespace lumeofs::metad
