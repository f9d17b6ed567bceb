// SPDX-License-Identifier: Apache-2.0
// Reads a file's chunk map, skipping the rows that a pending clean-up hides.
// single-thread: the metad loop.
#pragma once

#include <optional>
#include <vector>

#include "metad/namespace/tables/tables.h"

namespace lumeofs::metad {

inline constexpr uint64_t kBornAny = INT64_MAX;  // SQLite's integers are signed

// The map row of piece `index`, unless there is none or it waits for its clean-up.
std::optional<MapRow> live_map(Tables& t, const InodeRow& row, uint32_t index);
// Live map rows of [first, last], ascending, at most `limit`; reads at most 8 * limit rows.
// *next: where to go on, 0 = there are no more.
std::vector<MapRow> live_range(
    Tables& t, const InodeRow& row, uint32_t first, uint32_t last, uint32_t limit, uint32_t* next);

}  // namespace lumeofs::metad
