// SPDX-License-Identifier: Apache-2.0
#include "metad/service/node_figures.h"

#include <algorithm>

#include "common/wire/lost_pages.h"
#include "metad/chunks/configs/class_placement.h"

namespace lumeofs::metad {

void note_figures(const wire::HeartbeatT& op, LiveNode* node) {
    node->total_bytes = op.total_bytes;
    node->free_bytes = op.free_bytes;
    node->chunks = op.chunks;
    node->last_volume = op.last_volume;
    node->used_bytes = op.used_bytes;
    node->class_layout = op.class_layout;
    node->suspected_chunks = op.suspected_chunks;
    node->lost_chunks = op.lost_chunks;
    node->damaged_copies = op.damaged_copies;
    wire::merge_lost_page(op, &node->lost);
    node->names_all_lost = wire::names_all_lost(op);
    node->disks.clear();
    for (const auto& disk : op.disks) node->disks.push_back(*disk);
    node->slow_chunks = op.slow_chunks;
    node->slow = !op.disks.empty() && std::ranges::all_of(op.disks, [](const auto& disk) {
        return disk->failed || disk->slow;
    });
    if (has_class_with_room(node->disks)) node->full = false;
}

}  // namespace lumeofs::metad
