// SPDX-License-Identifier: Apache-2.0
#include "client/cache/extent_index.h"

#include <algorithm>
#include <utility>

namespace lumeofs::client {
namespace {

constexpr int kSweptPerAdd = 32;  // so at most one extent in so many is left over

}  // namespace

ExtentIndex::ExtentIndex(std::function<void(const CachedExtent&)> on_removed)
    : on_removed_(std::move(on_removed)) {
    for (uint32_t slot = 0; slot < kSlabsMax; ++slot) slots_[slot].slab = slot;
}

ExtentIndex::Extents::iterator ExtentIndex::erase(Extents::iterator at) {
    if (is_live(*at)) {
        slots_[at->slot()].bytes -= at->length;
        on_removed_(*at);
    } else {
        dead_ -= at->length;
    }
    return extents_.erase(at);
}

const CachedExtent* ExtentIndex::first_from(uint64_t key, uint64_t offset) {
    auto next = extents_.upper_bound({key, static_cast<uint32_t>(offset)});
    while (next != extents_.begin()) {
        const auto before = std::prev(next);
        if (before->key != key || before->end() <= offset) break;
        if (is_live(*before)) return &*before;
        next = erase(before);
    }
    while (next != extents_.end() && next->key == key) {
        if (is_live(*next)) return &*next;
        next = erase(next);
    }
    return nullptr;
}

void ExtentIndex::sweep() {
    auto at = extents_.lower_bound(swept_to_);
    for (int left = kSweptPerAdd; left > 0 && at != extents_.end(); --left)
        at = is_live(*at) ? std::next(at) : erase(at);
    swept_to_ = at == extents_.end() ? CachedExtent() : *at;
}

void ExtentIndex::add(uint32_t slot, CachedExtent extent) {
    if (dead_ > 0) sweep();
    extent.slab = slots_[slot].slab;
    const CachedExtent* old = first_from(extent.key, extent.offset);
    if (old != nullptr && old->offset <= extent.offset && old->end() >= extent.end())
        return on_removed_(extent);
    auto within = extents_.lower_bound(extent);
    while (within != extents_.end() && within->key == extent.key && within->end() <= extent.end())
        within = erase(within);
    extents_.insert(within, extent);
    slots_[slot].bytes += extent.length;
}

std::vector<ExtentIndex::Piece> ExtentIndex::find(uint64_t key, DataRange range) {
    std::vector<Piece> pieces;
    for (uint64_t at = range.offset; at < range.end();) {
        const CachedExtent* extent = first_from(key, at);
        if (extent == nullptr || extent->offset >= range.end()) break;
        const uint64_t from = std::max<uint64_t>(at, extent->offset);
        at = std::min(range.end(), extent->end());
        pieces.push_back({*extent, {from, at - from}});
    }
    return pieces;
}

void ExtentIndex::remove(uint32_t slot, const CachedExtent& extent) {
    const auto found = extents_.find(extent);
    if (found != extents_.end() && found->slot() == slot && found->place == extent.place)
        erase(found);
}

void ExtentIndex::drop_slab(uint32_t slot) {
    dead_ += std::exchange(slots_[slot].bytes, 0);
    slots_[slot].slab += kSlabsMax;
}

}  // namespace lumeofs::client
