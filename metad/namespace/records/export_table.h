// SPDX-License-Identifier: Apache-2.0
// The record of the export rules. Only group 0 has it.
//
//   record       kind     word             amount
//   ExportTable  exports  a StoredExports  version
//
// There is one row, so that the rules change all at once. Pure.
#pragma once

#include <string>
#include <vector>

#include "metad/namespace/records/records.h"

namespace lumeofs::metad {

struct ExportRule {
    std::string network;  // as it was written
    std::string path = "/";
    bool read_only = false;
    wire::Squash squash = wire::Squash::nobody;
    std::string volume = {};  // "": `default`, and with the path / all others too
    // The directory that `volume` and `path` named when the rule was pinned; 0: it is not pinned.
    uint32_t group = 0;
    InodeId directory = {};
    std::string former_volume = {};  // `volume` as it was written, once it has followed a rename

    bool operator==(const ExportRule&) const = default;
};
using ExportRules = std::vector<ExportRule>;  // the first match applies; none: no restriction

uint64_t digest_of(const ExportRules& rules);  // ignores pins; 0 only for no rules; it is stored

namespace record {

struct ExportTable {
    static constexpr size_t kBytesMax = 512 * 1024;

    // A metad's configuration file, as a leader last saw it.
    struct File {
        NodeId metad;
        std::string disk;
        uint64_t digest = 0;

        bool operator==(const File&) const = default;
    };

    uint64_t version = 0;  // 0: none is stored
    ExportRules rules = {};
    bool by_command = false;  // the files are ignored
    std::vector<File> files = {};

    bool operator==(const ExportTable&) const = default;
    static ExportTable load(const Records& records);
    // Stores the next version. It fails with Errc::conflict if another change came first.
    RecordChange save() const;
};

}  // namespace record
}  // namespace lumeofs::metad
