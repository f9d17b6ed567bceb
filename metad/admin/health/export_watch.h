// SPDX-License-Identifier: Apache-2.0
// ExportWatch: finds the directories of the export rules in one volume, a bounded number for each
// health report. Group 0 collects these places from all volumes, and pins the rules to them.
// single-thread: the metad loop.
#pragma once

#include <optional>

#include "metad/admin/health/facts.h"
#include "metad/service/metad_service.h"

namespace lumeofs::metad {

class ExportWatch {
public:
    explicit ExportWatch(const LeaderParts& parts) : parts_(parts) {}

    // Fills facts->exports. A client that waits for its directory is no longer called dormant.
    void gather(Facts* facts);

private:
    void look_up(const std::vector<const ExportRule*>& rules);
    void add_mounts(const std::string& volume, Facts* facts) const;

    const LeaderParts parts_;
    ExportPlaces places_;
    size_t next_rule_ = 0;
};

Json export_places_json(const ExportFacts& facts);  // for the leader of group 0

// These take the facts of group 0.
ExportPlaces places_of_all_volumes(const Facts& facts);
std::optional<uint32_t> group_of_rule(const ExportRule& rule, const Facts& facts);
const ExportPlace* find_place(const ExportPlaces& places, uint32_t group, const ExportRule& rule);
// Pins a rule to the directory at its path, if it has no pin or its directory is as `repin` says.
enum class Repin : uint8_t { removed, moved };
void pin_rules(ExportRules& rules, const Facts& facts, Repin repin);

}  // namespace lumeofs::metad
