// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/files/depth.h"

#include <sys/stat.h>

#include <vector>

namespace lumeofs::metad {
namespace {

constexpr uint64_t kDepthMax = 4'096;
constexpr uint64_t kNearRoot = 64;
constexpr size_t kEntriesSearchedMax = 16'384;
constexpr uint32_t kEntriesPerSearchStep = 64;

// The root has depth 0.
uint64_t depth_of(Tables& t, InodeId dir) {
    uint64_t depth = 0;
    for (; dir != kRootInode && depth < kDirectoriesPassedMax; ++depth) {
        const std::optional<InodeRow> row = t.inodes.load(dir);
        if (!row) break;
        dir = row->parent;
    }
    return depth;
}

// A subtree is no deeper than its number of directories, so only large ones are entered.
// nullopt: the search has reached its bound.
std::optional<bool> exceeds_depth(Tables& t, InodeId top, uint64_t top_depth) {
    struct Subtree {
        InodeId dir;
        uint64_t depth;
        uint64_t unseen;  // directories below the entries that follow `cookie`
        uint64_t cookie;
    };
    std::vector<Subtree> pending{{top, top_depth, t.tree.below(top).dirs, 0}};
    for (size_t searched = 0; !pending.empty();) {
        Subtree at = pending.back();
        pending.pop_back();
        if (at.depth > kDepthMax) return true;
        if (at.depth + at.unseen <= kDepthMax) continue;
        if (searched >= kEntriesSearchedMax) return std::nullopt;
        const auto page = t.dentries.page(at.dir, at.cookie, kEntriesPerSearchStep, false);
        searched += page.size();
        for (const DentryTable::Entry& entry : page) {
            at.cookie = entry.dentry.cookie;
            if (!S_ISDIR(entry.dentry.type << 12)) continue;
            const uint64_t below = t.tree.below(entry.dentry.ino).dirs;
            at.unseen -= std::min(at.unseen, below + 1);
            pending.push_back({entry.dentry.ino, at.depth + 1, below, 0});
        }
        if (page.size() == kEntriesPerSearchStep) pending.push_back(at);
    }
    return false;
}

}  // namespace

Errc check_depth_of_new(Tables& t, InodeId parent) {
    const bool too_deep = depth_of(t, parent) >= kDepthMax && t.format().has(Feature::depth_limit);
    return too_deep ? Errc::nametoolong : Errc::ok;
}

Errc check_depth_of_move(Tables& t, const InodeRow& moved, InodeId new_parent) {
    if (!moved.is_dir() || moved.parent == new_parent || !t.format().has(Feature::depth_limit))
        return Errc::ok;
    const uint64_t parent_depth = depth_of(t, new_parent);
    if (parent_depth <= depth_of(t, moved.parent)) return Errc::ok;
    const std::optional<bool> too_deep = exceeds_depth(t, moved.ino, parent_depth + 1);
    if (!too_deep) return parent_depth < kNearRoot ? Errc::ok : Errc::xdev;
    return *too_deep ? Errc::nametoolong : Errc::ok;
}

}  // namespace lumeofs::metad
