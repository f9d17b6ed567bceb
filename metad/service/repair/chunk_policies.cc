// SPDX-License-Identifier: Apache-2.0
#include "metad/service/repair/chunk_policies.h"

#include <algorithm>
#include <utility>

namespace lumeofs::metad {

Policy stronger_policy(const Policy& a, const Policy& b) {
    const uint32_t replicas = std::max(a.replicas, b.replicas);
    if (!a.is_coded() || !b.is_coded()) return {.replicas = std::max({replicas, a.m + 1, b.m + 1})};
    const Policy& safer = (a.m != b.m ? a.m > b.m : a.k < b.k) ? a : b;
    return {replicas, safer.k, safer.m, std::max(a.cold, b.cold)};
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
