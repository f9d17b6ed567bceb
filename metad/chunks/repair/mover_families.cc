// SPDX-License-Identifier: Apache-2.0
// The Mover's handling of families: when a rebalance moves a chunk, its relatives follow.
#include <algorithm>

#include "metad/chunks/configs/families.h"
#include "metad/chunks/repair/mover.h"
#include "metad/namespace/records/upkeep.h"

namespace lumeofs::metad {

void Mover::queue_relatives(const ChunkRow& row, const Loads::Move& move, bool is_requested) {
    for (const ChunkRow& other : weights().companions(row, kAllRelatives))
        relatives_.push_back({other.id, move, is_requested});
}

bool Mover::move_relatives(Changes* changes) {
    if (!record::Rebalance::load(leader_.records())) {  // it was stopped
        std::erase_if(relatives_, [](const Follower& one) { return one.is_requested; });
        spreader_.restore_limits();
    }
    if (relatives_.empty()) return true;
    if (!balancer_.hindrance().empty()) return false;
    for (; !relatives_.empty(); relatives_.pop_front()) {
        const auto [id, move, is_requested] = relatives_.front();
        const LiveNode& target = chunkds_.nodes.at(move.to);
        const std::optional<ChunkRow> row = leader_.state.any_chunk(id);
        if (!row || !chunkds_.nodes.usable(move.to) || leader_.is_drained(move.to) ||
            !has_space_for_family(target.free_bytes, target.total_bytes) ||
            std::ranges::count(row->holders(), move.from) == 0 ||
            std::ranges::count(row->holders(), move.to) != 0)
            continue;
        if (row->stripe) {
            if (shards_.is_at_rest(*row->stripe) &&
                !shards_.move(*row, move.from, move.to, {Purpose::rebalance}))
                break;
        } else if (row->members.size() == row->wanted && count_heard(*row) == row->wanted &&
                   is_at_rest(*row) && chunkds_.nodes.knows_removed(move.to, id)) {
            if (!add_joiner(*row, move.to, {Purpose::rebalance}, changes)) break;
            relieved_[id] = move.from;
        }
    }
    return false;
}

}  // namespace lumeofs::metad
