// SPDX-License-Identifier: Apache-2.0
// ChangeRetention: the setting of the change log (changes.h). Without the record the log is off.
//
// The kind is `change_log`. `until` is the retention, and the amount is the bound in bytes.
// ChangeReads reads it. Pure.
#pragma once

#include "metad/namespace/records/records.h"

namespace lumeofs::metad::record {

struct ChangeRetention {
    Nanos keep = 0;
    uint64_t max_bytes = 0;

    bool is_on() const { return max_bytes != 0; }
    RecordChange save() const {
        return RecordChange(
            {.kind = wire::DirectiveKind::change_log, .until = keep, .amount = max_bytes});
    }
    RecordChange erase() const { return save().as_erasure(); }
};

}  // namespace lumeofs::metad::record
