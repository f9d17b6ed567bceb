// SPDX-License-Identifier: Apache-2.0
// The rows behind Records, for the implementations of the typed records.
// Pure.
#pragma once

#include <span>
#include <string_view>
#include <vector>

#include "metad/namespace/records/records.h"

namespace lumeofs::metad {

const std::vector<DirectiveRow>& all_rows(const Records& records);

namespace record {

using Kind = wire::DirectiveKind;

std::span<const DirectiveRow> rows_of(const Records& records, Kind kind);
// Null if there is none.
const DirectiveRow* find_row(const Records& records,
                             Kind kind,
                             NodeId node = {},
                             std::string_view word = "");

}  // namespace record
}  // namespace lumeofs::metad
