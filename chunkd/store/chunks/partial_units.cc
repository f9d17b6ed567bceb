// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/chunks/partial_units.h"

#include <algorithm>

namespace lumeofs::store {

std::vector<uint32_t> units_changed_in_part(const WriteRecord& record) {
    const bool cut = record.kind == RecordKind::truncate;
    std::vector<uint32_t> units;
    if (!cut && record.kind != RecordKind::data && record.kind != RecordKind::zero) return units;
    // A block that becomes a hole leaves its unit as it is.
    const uint64_t grain = record.kind == RecordKind::data || record.reserves ? kUnitBytes : kBlock;
    for (uint64_t edge : {cut ? 0 : record.offset, record.offset + record.length}) {
        const auto unit = static_cast<uint32_t>(edge / kUnitBytes);
        if (edge % grain != 0 && (units.empty() || units.back() != unit)) units.push_back(unit);
    }
    return units;
}

std::vector<uint32_t> units_changed_in_part(const Chunk& chunk,
                                            const BlockData& blocks,
                                            const WriteName& as_of) {
    const auto first = static_cast<uint32_t>(blocks.first_block);
    const auto end = first + static_cast<uint32_t>(blocks.plain.size());
    const auto gets_data = [&](uint32_t block) {
        return !blocks.lost && block >= first && block < end && !blocks.hole[block - first] &&
               !chunk.is_touched_after(block, as_of);
    };
    std::vector<uint32_t> units;
    for (uint32_t unit = first / kUnitBlocks; unit * kUnitBlocks < end; ++unit) {
        uint32_t filled = 0;
        for (uint32_t i = 0; i < kUnitBlocks; ++i) filled += gets_data(unit * kUnitBlocks + i);
        if (filled < kUnitBlocks) units.push_back(unit);
    }
    return units;
}

BlockData with_whole_units(const BlockData& repair,
                           const Chunk& chunk,
                           Blocks& blocks,
                           const Home& home) {
    const auto own = [&](uint32_t from, uint32_t to) {
        if (from == to || !home.is_shared(chunk.unit_of(from / kUnitBlocks))) return BlockData{};
        BlockData part;
        part.data = Buffer::allocate(uint64_t{to - from} * kBlock);
        const Status read =
            blocks.read(chunk, from, ReadView::newest, part.data.mutable_view(), nullptr, &part);
        return read.is_ok() && std::ranges::count(part.hole, true) == 0 ? part : BlockData{};
    };
    const auto first = static_cast<uint32_t>(repair.first_block);
    const auto end = first + static_cast<uint32_t>(repair.plain.size());
    const BlockData head = own(first - first % kUnitBlocks, first);
    const BlockData tail = own(end, (end + kUnitBlocks - 1) / kUnitBlocks * kUnitBlocks);
    if (head.plain.empty() && tail.plain.empty()) return repair;
    BlockData whole = repair;
    whole.first_block -= head.plain.size();
    whole.data = Buffer::allocate(head.data.size() + repair.data.size() + tail.data.size());
    whole.plain.clear();
    whole.hole.clear();
    uint8_t* at = whole.data.mutable_data();
    for (const BlockData* part : {&head, &repair, &tail}) {
        at = std::ranges::copy(part->data.view(), at).out;
        whole.plain.insert(whole.plain.end(), part->plain.begin(), part->plain.end());
        whole.hole.insert(whole.hole.end(), part->hole.begin(), part->hole.end());
    }
    whole.reserved.insert(whole.reserved.begin(), head.plain.size(), false);
    return whole;
}

}  // namespace lumeofs::store
