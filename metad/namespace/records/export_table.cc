// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/records/export_table.h"

#include <fmt/format.h>

#include "common/base/checksum.h"
#include "common/wire/codec.h"
#include "metad/namespace/records/row_access.h"

namespace lumeofs::metad {

uint64_t digest_of(const ExportRules& rules) {
    std::string text;
    for (const ExportRule& rule : rules) {
        text += fmt::format("{1}{0}{2}{0}{3}{0}{4:d}{5}{0}",
                            '\0',
                            rule.network,
                            rule.path,
                            rule.volume,
                            rule.read_only,
                            static_cast<int>(rule.squash));
    }
    return rules.empty() ? 0 : checksum(as_view(text)) | 1;
}

namespace record {

ExportTable ExportTable::load(const Records& records) {
    const auto rows = rows_of(records, Kind::exports);
    if (rows.empty()) return {};
    const auto stored =
        wire::decode<wire::StoredExports>(Bytes(rows[0].word.begin(), rows[0].word.end()));
    // An unreadable table must not open the cluster. No client has the unspecified address.
    if (!stored) return {rows[0].amount, {{"::"}}, true};
    ExportTable table{rows[0].amount, {}, stored->by_command};
    for (const auto& rule : stored->rules)
        table.rules.push_back({rule->network,
                               rule->path,
                               rule->read_only,
                               rule->squash,
                               rule->volume,
                               rule->group,
                               InodeId{rule->directory},
                               rule->former_volume});
    for (const auto& file : stored->files)
        table.files.push_back({NodeId{file->metad}, file->disk, file->digest});
    return table;
}

RecordChange ExportTable::save() const {
    wire::StoredExportsT stored;
    stored.by_command = by_command;
    for (const ExportRule& rule : rules) {
        auto& row = *stored.rules.emplace_back(std::make_unique<wire::StoredExportRuleT>());
        row.network = rule.network;
        row.path = rule.path;
        row.volume = rule.volume;
        row.read_only = rule.read_only;
        row.squash = rule.squash;
        row.group = rule.group;
        row.directory = rule.directory.value;
        row.former_volume = rule.former_volume;
    }
    for (const File& file : files) {
        auto& row = *stored.files.emplace_back(std::make_unique<wire::StoredExportFileT>());
        row.metad = file.metad.value;
        row.disk = file.disk;
        row.digest = file.digest;
    }
    return RecordChange({.kind = Kind::exports,
                         .word = std::string(as_text(wire::encode<wire::StoredExports>(stored))),
                         .amount = version + 1});
}

}  // namespace record
}  // namespace lumeofs::metad
