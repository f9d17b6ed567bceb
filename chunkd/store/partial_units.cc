// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/partial_units.h"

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

}  // namespace lumeofs::store
