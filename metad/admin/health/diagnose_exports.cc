// SPDX-License-Identifier: Apache-2.0
// Export rules whose directories were renamed or removed, and the mounts that wait because of it.
#include <fmt/format.h>

#include <span>

#include "common/base/text.h"
#include "common/base/words.h"
#include "metad/admin/health/diagnose.h"
#include "metad/leader/export_rules.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kExportRulesNamed = 10;

std::string volume_option(const ExportRule& rule) {
    return rule.volume.empty() ? "" : " --volume " + shell_word(rule.volume);
}

// The command replaces the whole rule, so it repeats the restrictions.
Problem::Step set_rule_step(const std::string& text,
                            const ExportRule& rule,
                            const std::string& path) {
    return {text + ", edit the rule in the metads' files if it is there, or else",
            fmt::format("lumeofs export set {} {}{} --squash {}{}",
                        shell_word(rule.network),
                        shell_word(path),
                        rule.read_only ? " --ro" : "",
                        squash_name(rule.squash),
                        volume_option(rule))};
}

std::string held_mounts_text(const HeldMounts& mounts) {
    if (mounts.count == 0) return "";
    return fmt::format("{} cannot work: {}{}",
                       count_text(mounts.count, "mount"),
                       fmt::join(mounts.first, ", "),
                       mounts.count > mounts.first.size() ? " and others" : "");
}

Problem missing_export(const DisplacedExport& one) {
    const ExportRule& rule = one.rule;
    return {
        "EXPORT_MISSING",
        "export " + rule.network,
        fmt::format("the directory {} of the export for {} is missing", rule.path, rule.network),
        {{"restore or create the directory", ""},
         set_rule_step("to export another one", rule, "PATH")},
        held_mounts_text(one.mounts)};
}

Problem moved_export(const DisplacedExport& one) {
    const ExportRule& rule = one.rule;
    return {"EXPORT_MOVED",
            "export " + rule.network,
            fmt::format("the export for {} has followed its directory from {} to {}",
                        rule.network,
                        rule.path,
                        one.current_path),
            {set_rule_step("to confirm the new path", rule, one.current_path)}};
}

}  // namespace

void diagnose_export_directories(const Facts& facts, std::vector<Problem>& found) {
    const std::vector<DisplacedExport>& displaced = facts.exports.displaced;
    for (const DisplacedExport& one :
         std::span(displaced).first(std::min(displaced.size(), kExportRulesNamed)))
        found.push_back(one.current_path.empty() ? missing_export(one) : moved_export(one));
    size_t named = 0;
    for (const auto& [why, mounts] : facts.exports.conflicts) {
        if (++named > kExportRulesNamed) break;
        found.push_back(
            {"EXPORT_MISSING",
             "mount " + mounts.first.at(0),
             "no export rule admits a running mount: " + why,
             {{"undo the move or rename, or correct the rule; the mounts then continue with their "
               "unsynced changes",
               "lumeofs export list"}},
             held_mounts_text(mounts)});
    }
    const ExportRules& orphans = facts.exports.without_volume;
    for (const ExportRule& rule :
         std::span(orphans).first(std::min(orphans.size(), kExportRulesNamed))) {
        found.push_back(
            {"EXPORT_MISSING",
             fmt::format("export {} @{}", rule.network, rule.volume),
             fmt::format(
                 "the export for {} names {}, which is not a volume", rule.network, rule.volume),
             {{"correct the rule in the metads' files if it is there, or else",
               "lumeofs export remove " + shell_word(rule.network) + volume_option(rule)}},
             "the rule admits no client"});
    }
}

}  // namespace lumeofs::metad
