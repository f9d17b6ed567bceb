// SPDX-License-Identifier: Apache-2.0
#include "common/config/nearest_name.h"

#include <algorithm>
#include <numeric>
#include <utility>

namespace lumeofs {
namespace {

// The number of edits that insert, delete or change a letter, or swap two adjacent ones.
size_t edit_distance(std::string_view a, std::string_view b) {
    std::vector<size_t> row(b.size() + 1), above = row, two_above = row;
    std::iota(row.begin(), row.end(), size_t{0});
    for (size_t i = 1; i <= a.size(); ++i) {
        two_above = std::exchange(above, row);
        row[0] = i;
        for (size_t j = 1; j <= b.size(); ++j) {
            const size_t changed = above[j - 1] + (a[i - 1] == b[j - 1] ? 0 : 1);
            row[j] = std::min({changed, above[j] + 1, row[j - 1] + 1});
            if (i > 1 && j > 1 && a[i - 1] == b[j - 2] && a[i - 2] == b[j - 1])
                row[j] = std::min(row[j], two_above[j - 2] + 1);
        }
    }
    return row[b.size()];
}

}  // namespace

std::string_view nearest_name(std::string_view typed, const std::vector<std::string_view>& known) {
    std::string_view nearest;
    // A short word must keep some of its letters.
    size_t least = std::min(std::max<size_t>(2, typed.size() / 3) + 1, typed.size());
    for (const std::string_view one : known) {
        const size_t distance = edit_distance(typed, one);
        if (distance >= least) continue;
        least = distance;
        nearest = one;
    }
    return nearest;
}

}  // namespace lumeofs
