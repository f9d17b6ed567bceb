// SPDX-License-Identifier: Apache-2.0
// Export rules: which one applies to a client, and which list applies to the cluster.
//
//   X1  Once rules are stored, no change of leader or members lifts them. Only a command does, or
//       deleting them from every configuration file that had them.
//   X2  A session's access does not depend on the leader, or on when the session attached. A rule
//       is pinned to its directory and follows it; other changes reach running sessions at once.
//
// The stored table follows the file that was edited last, until a command takes it over.
// Pure.
#pragma once

#include <optional>
#include <string_view>

#include "metad/namespace/records/export_table.h"

namespace lumeofs::metad {

struct VolumeMap;

inline constexpr std::string_view kExportPathExpected = "an absolute path without \"..\"";
// Without "." and surplus slashes. Nothing if the path is not as expected.
std::optional<std::string> normal_export_path(std::string_view path);
std::string_view squash_name(wire::Squash squash);
wire::Squash squash_named(std::string_view name);  // root unless it is "none" or "all"

// False if the rule opens the root of `default` or of all volumes, which nobody can rename.
bool needs_pin(const ExportRule& rule);
std::string_view volume_opened_by(const ExportRule& rule);  // "": all volumes
// Gives each rule the pin of an earlier rule with the same network, volume and path. The former
// name of a renamed volume also matches, unless another rule has the current one.
void inherit_pins(ExportRules& rules, const ExportRules& earlier);
// Gives each pinned rule the current name of its volume.
void follow_volumes(ExportRules& rules, const VolumeMap& map);

// Null if none matches. `address` is HOST:PORT.
const ExportRule* matching_rule(const ExportRules& rules,
                                std::string_view address,
                                std::string_view volume);
// For each rule, the index of an earlier one that matches all its clients.
std::vector<std::optional<size_t>> shadowing_rules(const ExportRules& rules);
std::string describe_shadowed_rule(const ExportRules& rules);  // the first; "" if there is none
bool has_same_clients(const ExportRule& one, const ExportRule& other);  // network and volume
// Replaces the rule for the same clients, and goes before every rule that would shadow it.
void put_rule(ExportRules& rules, const ExportRule& rule);

// The rules in the configuration file of a running metad.
struct ExportFile {
    NodeId metad;
    std::string disk;  // distinguishes a replaced host from an emptied file
    ExportRules rules;
};

// An edit of this metad's own file applies even before it is stored.
ExportRules rules_in_force(const record::ExportTable& table, NodeId self, const ExportRules& file);
record::ExportTable follow_files(record::ExportTable table, const std::vector<ExportFile>& files);

}  // namespace lumeofs::metad
