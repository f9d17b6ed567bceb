// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/repair/chunk_policies.h"

#include <algorithm>
#include <tuple>
#include <utility>

namespace lumeofs::metad {

static StorageClass faster_class(StorageClass a, StorageClass b) {
    return std::ranges::max(a, b, {}, [](StorageClass one) {
        return std::tuple(one == kSsd, one && one != kHdd, one.value);
    });
}

Policy stronger_policy(const Policy& a, const Policy& b) {
    Policy both{.replicas = std::max(a.replicas, b.replicas),
                .hot_class = faster_class(a.hot_class, b.hot_class)};
    uint32_t cold_copies = std::max({a.cold_replicas, b.cold_replicas, a.m + 1, b.m + 1});
    const StorageClass final_class = faster_class(a.final_class(), b.final_class());
    if (!a.has_cold_stage() || !b.has_cold_stage()) {
        both.replicas = std::max(both.replicas, cold_copies);
        if (final_class == both.hot_class) return both;
        cold_copies = both.replicas;  // only the class changes
    }
    both.has_two_stages = a.has_two_stages || b.has_two_stages;
    both.cold = std::max(a.cold, b.cold);
    both.cold_class = final_class;
    if (a.is_coded() && b.is_coded()) {
        const Policy& safer = (a.m != b.m ? a.m > b.m : a.k < b.k) ? a : b;
        both.k = safer.k;
        both.m = safer.m;
    } else {
        both.cold_replicas = cold_copies;
    }
    return both;
}

bool ChunkPolicies::refresh(const ChunkRow& row) {
    constexpr size_t kRememberedMax = 65'536;
    if (row.references < kUsersPerPage) return true;
    if (walk_.chunk != row.id) walk_ = {row.id};
    if (!read_page(row, &walk_)) return false;
    if (refreshed_.size() >= kRememberedMax) refreshed_.erase(refreshed_.begin());
    refreshed_[row.id] = std::exchange(walk_, {}).strongest;
    return true;
}

std::optional<ChunkPolicy> ChunkPolicies::of(const ChunkRow& row) const {
    if (Walk walk{row.id}; read_page(row, &walk)) return walk.strongest;
    const auto known = refreshed_.find(row.id);
    return known == refreshed_.end() ? std::nullopt : known->second;
}

bool ChunkPolicies::read_page(const ChunkRow& row, Walk* walk) const {
    const ChunkUsers page = state_.users_of(row, walk->after, kUsersPerPage);
    for (const Piece& piece : page.pieces) add_file(piece.ino, walk);
    walk->users += page.pieces.size();
    if (walk->strongest && !state_.has_policies()) return true;  // all files are alike
    if (page.next) {
        walk->after = *page.next;
        return false;
    }
    if (walk->users < row.references) add_file(row.last_owner, walk);
    return true;
}

void ChunkPolicies::add_file(InodeId ino, Walk* walk) const {
    const std::optional<wire::AttrT> file = state_.inode(ino);
    if (!file) return;
    const ChunkPolicy own{state_.policy_of(ino), ino, file->ctime_ns};
    const ChunkPolicy others = walk->strongest.value_or(own);
    ChunkPolicy all = own.changed > others.changed ? own : others;
    all.policy = stronger_policy(own.policy, others.policy);
    walk->strongest = all;
}

}  // namespace lumeofs::metad
