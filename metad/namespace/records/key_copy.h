// SPDX-License-Identifier: Apache-2.0
// The record of the saved copy of the cluster key (Feature::key_copies).
//
//   record   kind  word    amount
//   KeyCopy  keys  "copy"  generation
// Pure.
#pragma once

#include <optional>

#include "metad/namespace/records/records.h"

namespace lumeofs::metad::record {

// The last copy with which an administrator has logged in to confirm it.
struct KeyCopy {
    uint16_t generation = 0;
    Nanos since = 0;

    static std::optional<KeyCopy> load(const Records& records);
    RecordChange save() const;
};

}  // namespace lumeofs::metad::record
