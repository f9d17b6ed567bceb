// SPDX-License-Identifier: Apache-2.0
#include "client/names/eviction_order.h"

#include <algorithm>

namespace lumeofs::client {
namespace {

constexpr Nanos kOneUse = 2 * kSecond;  // a listing, a stat and an open count once
constexpr size_t kVictimRunMax = 256;   // about a listing page
constexpr size_t kUnusedAtOnce = 64 * 1024;

}  // namespace

void EvictionOrder::clear() {
    probation_.clear();
    protected_.clear();
}

bool EvictionOrder::is_recent(Position item) const { return now_ - item->used < kOneUse; }

InodeId EvictionOrder::next_victim() {
    const size_t count = probation_.size() + protected_.size();
    for (;;) {
        std::list<Item>& from = probation_.size() * 4 > count ? probation_ : protected_;
        const auto item = from.begin();
        if (item->used - item->credited >= kOneUse) {
            item->credited = item->used;
            item->is_protected = true;
            protected_.splice(protected_.end(), from, item);
            continue;
        }
        from.splice(from.end(), from, item);
        if (left_of_run_ == 0) {
            left_of_run_ = std::clamp<size_t>(count / 16, 1, kVictimRunMax);
            skips_run_ = prng_.chance(3, 4);
        }
        --left_of_run_;
        if (!skips_run_) return item->ino;
    }
}

std::vector<InodeId> EvictionOrder::unused_for(Nanos time) const {
    std::vector<InodeId> inodes;
    for (const std::list<Item>* items : {&probation_, &protected_}) {
        for (const Item& item : *items) {
            if (now_ - item.used >= time) inodes.push_back(item.ino);
            if (inodes.size() == kUnusedAtOnce) return inodes;
        }
    }
    return inodes;
}

}  // namespace lumeofs::client
