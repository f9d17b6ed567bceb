// SPDX-License-Identifier: Apache-2.0
// BackupSchedule: a stored schedule of metadata backups. metad/backup/schedule.h interprets it.
//
// The kind is `backup`, and the word is the definition. That makes the definition the key: a change
// saves a second record, and then erases the first. Meanwhile the newest counts.
// Pure.
#pragma once

#include <string>
#include <vector>

#include "metad/namespace/records/records.h"

namespace lumeofs::metad::record {

struct BackupSchedule {
    std::string definition = {};  // a JSON object
    Nanos since = 0;

    static std::vector<BackupSchedule> load_all(const Records& records);
    RecordChange save() const;
    RecordChange erase() const { return save().as_erasure(); }
};

}  // namespace lumeofs::metad::record
