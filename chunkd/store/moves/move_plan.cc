// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/moves/move_plan.h"

#include "chunkd/store/disk/sharing.h"

namespace lumeofs::store {

std::optional<MoveGroup> MovePlan::next(const Task& retry) {
    constexpr int kScannedPerTask = 32;
    for (int count = 0; !scanned_; ++count) {
        if (count == kScannedPerTask) {
            loop_.after(kMillisecond, retry);
            return std::nullopt;
        }
        const bool shares = disk_.home().any_shared();
        const std::map<ChunkKey, Summary> page = disk_.chunks().summaries(cursor_, 1);
        if (page.empty() || (page.begin()->first.trash != 0 && !shares)) {
            form_groups();
            break;
        }
        const auto& [key, summary] = *page.begin();
        // After a restart, the trash tells which relatives have moved, and what they shared.
        const bool counts = key.trash == 0 || store_.has(key.id);
        const Access tables{key.id, 0, kChunkSize, Access::Use::tables, IoPriority::background};
        if (counts && shares && !disk_.prefetch().prepare(tables, retry, key.trash))
            return std::nullopt;
        cursor_ = key;
        if (!counts) continue;
        const Member member = measure(key, summary);
        if (parents_.contains(key.id)) {
            members_.push_back(member);
        } else if (key.trash == 0) {
            return MoveGroup{{key}, member.lineage, member.bytes};
        }
    }
    if (groups_.empty()) return std::nullopt;
    return std::move(groups_.extract(groups_.begin()).mapped());
}

MovePlan::Member MovePlan::measure(const ChunkKey& key, const Summary& summary) {
    auto bytes = static_cast<double>(uint64_t{summary.used_units} * kUnitBytes);
    ChunkId related = summary.lineage.family;
    if (disk_.home().any_shared()) {
        if (!related) related = Sharing::group(disk_, key);
        if (key.trash == 0) bytes *= Sharing::share(store_, key.id);
    }
    if (related) unite(key.id, related);
    return {key, summary.lineage, key.trash == 0 ? static_cast<uint64_t>(bytes) : 0};
}

ChunkId MovePlan::root_of(ChunkId chunk) {
    parents_.try_emplace(chunk, chunk);
    while (parents_.at(chunk) != chunk) {
        ChunkId& parent = parents_.at(chunk);
        parent = parents_.at(parent);
        chunk = parent;
    }
    return chunk;
}

void MovePlan::unite(ChunkId one, ChunkId other) {
    const ChunkId root = root_of(other);
    parents_.at(root_of(one)) = root;
}

void MovePlan::form_groups() {
    scanned_ = true;
    for (const Member& member : std::exchange(members_, {})) {
        const ChunkId root = root_of(member.key.id);
        if (member.key.trash != 0) {
            if (groups_.contains(root)) groups_.at(root).chunks.push_front(member.key);
            continue;
        }
        MoveGroup& group = groups_[root];
        group.chunks.push_back(member.key);
        group.lineage = member.lineage;
        group.bytes += member.bytes;
    }
}

}  // namespace lumeofs::store
