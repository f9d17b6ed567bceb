// SPDX-License-Identifier: Apache-2.0
// ExtentIndex: where the disk cache has which bytes. It is only a hint, since slab.h verifies each
// byte that is read.
//
// The extents of one key may overlap, but none lies within another. Those of a dropped slab leave
// gradually, so that an eviction does not block the loop. Pure; guarded by its owner.
#pragma once

#include <absl/container/btree_set.h>

#include <array>
#include <functional>
#include <tuple>
#include <vector>

#include "client/base/types.h"

namespace lumeofs::client {

inline constexpr uint32_t kSlabsMax = 256;

// A range of a chunk, stored in a slab.
struct CachedExtent {
    uint64_t key = 0;  // CacheKey::name
    uint32_t offset = 0;
    uint32_t length = 0;
    uint32_t place = 0;  // in the slab, in its units
    uint32_t slab = 0;   // set by the index: the slot, plus kSlabsMax for each slab that had it

    uint64_t end() const { return uint64_t{offset} + length; }
    uint32_t slot() const { return slab % kSlabsMax; }
    bool operator<(const CachedExtent& other) const {
        return std::tie(key, offset) < std::tie(other.key, other.offset);
    }
};

class ExtentIndex {
public:
    struct Piece {
        CachedExtent extent;
        DataRange range;  // within it
    };

    // `on_removed` is told of each extent that leaves while its slab stays.
    explicit ExtentIndex(std::function<void(const CachedExtent&)> on_removed);

    void add(uint32_t slot, CachedExtent extent);
    // The cached parts of the range, ascending and without overlap.
    std::vector<Piece> find(uint64_t key, DataRange range);
    // No effect unless that slot has an extent with this key, offset and place.
    void remove(uint32_t slot, const CachedExtent& extent);
    void drop_slab(uint32_t slot);

    uint64_t bytes_in(uint32_t slot) const { return slots_[slot].bytes; }
    size_t size() const { return extents_.size(); }

private:
    using Extents = absl::btree_set<CachedExtent>;
    struct Slot {
        uint32_t slab = 0;
        uint64_t bytes = 0;
    };

    bool is_live(const CachedExtent& extent) const {
        return slots_[extent.slot()].slab == extent.slab;
    }
    Extents::iterator erase(Extents::iterator at);
    // The live extent that reaches furthest from `offset`, or else the next one, or null.
    const CachedExtent* first_from(uint64_t key, uint64_t offset);
    void sweep();

    const std::function<void(const CachedExtent&)> on_removed_;
    Extents extents_;
    std::array<Slot, kSlabsMax> slots_;
    CachedExtent swept_to_;
    uint64_t dead_ = 0;  // bytes of dropped slabs that still have extents here
};

}  // namespace lumeofs::client
