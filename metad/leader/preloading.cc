// SPDX-License-Identifier: Apache-2.0
#include "metad/leader/preloading.h"

#include <algorithm>

namespace lumeofs::metad {

bool preload_items(
    LeaderCore& leader, size_t from, size_t count, const TouchItem& touch, const Task& then) {
    for (; from < count; from += kItemsPerAttempt) {
        const auto read = [&] {
            for (size_t i = from; i < std::min(count, from + kItemsPerAttempt); ++i) touch(i);
        };
        const auto again = [=, &leader] {
            if (preload_items(leader, from, count, touch, then)) then();
        };
        if (!leader.state.try_read(read, leader.guarded(again))) return false;
    }
    return true;
}

bool preload(LeaderCore& leader,
             const std::shared_ptr<const wire::NodeRequestT>& request,
             const Task& then) {
    const auto* get = request->op.AsGetConfigs();
    const auto* report = request->op.AsChunkReport();
    if (get == nullptr && report == nullptr) return true;
    const auto touch = [&leader, request](size_t i) {
        const auto* asked = request->op.AsGetConfigs();
        leader.state.any_chunk(
            ChunkId{asked ? asked->chunks[i] : request->op.AsChunkReport()->chunks[i]->chunk});
    };
    return preload_items(leader, 0, get ? get->chunks.size() : report->chunks.size(), touch, then);
}

}  // namespace lumeofs::metad
