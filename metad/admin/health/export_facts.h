// SPDX-License-Identifier: Apache-2.0
// ExportFacts: where the directories of the export rules are. Plain values; thread-compatible.
#pragma once

#include <map>
#include <string>
#include <tuple>
#include <vector>

#include "metad/namespace/records/export_table.h"

namespace lumeofs::metad {

// The directories of the rules with one path and pin, as the volume's leader has found them.
struct ExportPlace {
    InodeId at_path = {};           // the directory that has the rule's path; 0: none
    InodeId directory = {};         // the one that the rule exports; 0: none
    std::string current_path = {};  // of the latter
};
// By group, path and pinned directory.
using ExportPlaces = std::map<std::tuple<uint32_t, std::string, InodeId>, ExportPlace>;

struct HeldMounts {
    size_t count = 0;
    std::vector<std::string> first = {};
};

// A rule whose directory is not at its path.
struct DisplacedExport {
    ExportRule rule;
    std::string current_path = {};  // "": it is missing
    HeldMounts mounts = {};         // that the missing directory holds up
};

struct ExportFacts {
    ExportPlaces places;  // of this volume
    std::vector<DisplacedExport> displaced;
    std::map<std::string, HeldMounts> conflicts;  // by the reason why no rule admits them
    ExportRules without_volume;                   // only in group 0
};

}  // namespace lumeofs::metad
