// SPDX-License-Identifier: Apache-2.0
#include "common/wire/lost_pages.h"

#include <algorithm>

namespace lumeofs::wire {

void fill_lost_page(std::initializer_list<const std::set<ChunkId>*> lists,
                    uint64_t after,
                    HeartbeatT* beat) {
    size_t total = 0;
    for (const auto* list : lists) total += list->size();
    beat->lost_after = total < kLostPerBeat ? 0 : after;
    std::vector<uint64_t> page;
    for (const auto* list : lists) {
        auto at = list->upper_bound(ChunkId{beat->lost_after});
        for (size_t left = kLostPerBeat; left > 0 && at != list->end(); --left, ++at)
            page.push_back(at->value);
    }
    std::ranges::sort(page);
    page.resize(std::min(page.size(), kLostPerBeat));
    beat->lost_through = page.size() == kLostPerBeat ? page.back() : 0;
    beat->lost = std::move(page);
}

void merge_lost_page(const HeartbeatT& beat, std::vector<uint64_t>* known) {
    const uint64_t through = beat.lost_through != 0 ? beat.lost_through : UINT64_MAX;
    std::vector<uint64_t> page = beat.lost;
    std::erase_if(page, [&](uint64_t id) { return id <= beat.lost_after || id > through; });
    std::ranges::sort(page);
    const auto first = std::ranges::upper_bound(*known, beat.lost_after);
    const auto end = std::upper_bound(first, known->end(), through);
    if (!std::equal(first, end, page.begin(), page.end()))
        known->insert(known->erase(first, end), page.begin(), page.end());
}

bool names_all_lost(const HeartbeatT& beat) {
    return beat.lost_after == 0 && beat.lost.size() < kLostPerBeat;
}

}  // namespace lumeofs::wire
