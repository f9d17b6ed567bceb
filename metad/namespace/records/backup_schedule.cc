// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/records/backup_schedule.h"

#include "metad/namespace/records/row_access.h"

namespace lumeofs::metad::record {

std::vector<BackupSchedule> BackupSchedule::load_all(const Records& records) {
    std::vector<BackupSchedule> found;
    for (const DirectiveRow& row : rows_of(records, Kind::backup)) {
        if (row.word.starts_with('{')) found.push_back({row.word, row.since});
    }
    return found;
}

RecordChange BackupSchedule::save() const {
    return RecordChange({.kind = Kind::backup, .word = definition});
}

}  // namespace lumeofs::metad::record
