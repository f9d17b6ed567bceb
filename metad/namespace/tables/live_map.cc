// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/tables/live_map.h"

#include <algorithm>

namespace lumeofs::metad {

std::optional<MapRow> live_map(Tables& t, const InodeRow& row, uint32_t index) {
    std::optional<MapRow> map = t.map.load(row.ino, index);
    if (map && row.dead_ranges > 0 && t.cleanup.hides(*map)) return std::nullopt;
    return map;
}

std::vector<MapRow> live_range(
    Tables& t, const InodeRow& row, uint32_t first, uint32_t last, uint32_t limit, uint32_t* next) {
    *next = 0;
    std::vector<MapRow> found;
    if (row.chunks == 0) return found;
    const uint32_t read_max = std::min(8 * limit, limit + 256);  // some may be hidden
    const std::vector<MapRow> rows = t.map.range(row.ino, first, last, kBornAny, read_max);
    for (const MapRow& map : rows) {
        if (row.dead_ranges > 0 && t.cleanup.hides(map)) continue;
        if (found.size() == limit) {
            *next = map.index;
            return found;
        }
        found.push_back(map);
    }
    if (rows.size() == read_max && rows.back().index < last) *next = rows.back().index + 1;
    return found;
}

}  // namespace lumeofs::metad
