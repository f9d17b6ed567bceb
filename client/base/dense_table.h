// SPDX-License-Identifier: Apache-2.0
// DenseTable: a hash table for millions of small rows, keyed by their member `ino`.
//
// A row costs about 12 bytes beside itself, against 40 in std::unordered_map. Rows have positions
// from 0 to size() - 1, so a cache can pick one at random or scan them in steps. take() moves the
// last row into the gap. Pure and deterministic.
#pragma once

#include <algorithm>
#include <bit>
#include <cstdint>
#include <deque>
#include <optional>
#include <utility>
#include <vector>

#include "common/base/ids.h"

namespace lumeofs::client {

template <typename Row>
class DenseTable {
public:
    static constexpr uint64_t kBytesPerRow = sizeof(Row) + 12;

    size_t size() const { return rows_.size(); }
    bool empty() const { return rows_.empty(); }
    Row& operator[](size_t position) { return rows_[position]; }  // its key must stay
    const std::deque<Row>& rows() const { return rows_; }
    bool contains(InodeId ino) const { return slots_[slot_of(ino)] != kFree; }

    // Valid until the next take().
    Row* find(InodeId ino) {
        const uint32_t position = slots_[slot_of(ino)];
        return position == kFree ? nullptr : &rows_[position];
    }

    // Replaces a row with the same key.
    void put(Row row) {
        uint32_t& position = slots_[slot_of(row.ino)];
        if (position != kFree) {
            rows_[position] = std::move(row);
            return;
        }
        position = static_cast<uint32_t>(rows_.size());
        rows_.push_back(std::move(row));
        if (rows_.size() * 2 > slots_.size()) reindex(slots_.size() * 2);
    }

    std::optional<Row> take(InodeId ino) {
        const size_t slot = slot_of(ino);
        const uint32_t position = slots_[slot];
        if (position == kFree) return std::nullopt;
        free_slot(slot);
        if (position != rows_.size() - 1) {
            slots_[slot_of(rows_.back().ino)] = position;
            std::swap(rows_[position], rows_.back());
        }
        std::optional<Row> row = std::move(rows_.back());
        rows_.pop_back();
        if (slots_.size() > std::max(kSlotsMin, rows_.size() * 8)) reindex(slots_.size() / 2);
        return row;
    }

private:
    static constexpr uint32_t kFree = UINT32_MAX;
    static constexpr size_t kSlotsMin = 16;

    size_t wrap(size_t slot) const { return slot & (slots_.size() - 1); }
    size_t home_of(InodeId ino) const {
        constexpr uint64_t kGoldenRatio = 0x9e3779b97f4a7c15;
        const uint64_t mixed = ino.value * kGoldenRatio;
        return ((mixed ^ (mixed >> 32)) * kGoldenRatio) >> (64 - std::countr_zero(slots_.size()));
    }

    // The key's slot, or the free one that it would get. Linear probing.
    size_t slot_of(InodeId ino) const {
        size_t slot = home_of(ino);
        while (slots_[slot] != kFree && rows_[slots_[slot]].ino != ino) slot = wrap(slot + 1);
        return slot;
    }

    // Moves back the entries whose probe sequence crosses the gap.
    void free_slot(size_t gap) {
        for (size_t next = wrap(gap + 1); slots_[next] != kFree; next = wrap(next + 1)) {
            if (wrap(next - home_of(rows_[slots_[next]].ino)) < wrap(next - gap)) continue;
            slots_[gap] = slots_[next];
            gap = next;
        }
        slots_[gap] = kFree;
    }

    void reindex(size_t slots) {
        slots_ = std::vector<uint32_t>(slots, kFree);
        uint32_t position = 0;
        for (const Row& row : rows_) slots_[slot_of(row.ino)] = position++;
    }

    std::deque<Row> rows_;
    std::vector<uint32_t> slots_ = std::vector<uint32_t>(kSlotsMin, kFree);  // a power of two
};

}  // namespace lumeofs::client
