// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/repair/class_pressure.h"

#include <algorithm>
#include <set>

#include "metad/chunks/configs/class_placement.h"

namespace lumeofs::metad {
namespace {

constexpr double kEvictsAbove = 0.85, kEvictsTo = 0.8;
constexpr Nanos kLocalMoveLag = 5 * kSecond;
constexpr Nanos kRemoteMoveLag = 90 * kSecond;  // a surplus replica is kept for a minute

}  // namespace

void ClassPressure::measure(bool is_evicting) {
    const Nanos now = leader_.loop.now();
    // A move that is stuck must not prevent all further ones.
    if (is_evicting && now - relieved_at_ < 5 * kMinute) measure_at_ = now + lag_;
    if (now < measure_at_) return;
    measure_at_ = now + kBeat;
    lag_ = kLocalMoveLag;
    excess_bytes_.clear();
    roomy_servers_.clear();
    for (const auto& [id, node] : chunkds_.nodes) {
        if (!chunkds_.nodes.heard(id)) continue;
        std::set<StorageClass> classes;
        for (const wire::DiskInfoT& disk : node.disks)
            classes.insert(StorageClass{disk.storage_class});
        for (const StorageClass one : classes) {
            const ClassSpace space = class_space(node.disks, one);
            if (takes_moves(space)) ++roomy_servers_[one];
            if (used_share(space) <= kEvictsAbove) continue;
            const auto size = static_cast<double>(space.used + space.free);
            excess_bytes_[{id, one}] =
                static_cast<uint64_t>((used_share(space) - kEvictsTo) * size);
        }
    }
    // Otherwise the queue would be searched in vain for as long as the class is full.
    const DueCounts queued = leader_.state.due_counts();
    std::erase_if(excess_bytes_, [&](const auto& excess) {
        const StorageClass full = excess.first.second;
        return !queued.contains({Due::cooling, full}) ||
               roomy_servers_.size() == roomy_servers_.count(full);
    });
}

bool ClassPressure::relieve(const ChunkRow& row, StorageClass next) {
    if (roomy_servers_[next] < row.members.size()) return false;
    bool relieves = false;
    for (const NodeId node : row.members) {
        const auto excess = excess_bytes_.find({node, row.storage_class});
        if (excess == excess_bytes_.end()) continue;
        relieves = true;
        if (!takes_moves(class_space(chunkds_, node, next))) lag_ = kRemoteMoveLag;
        relieved_at_ = leader_.loop.now();
        measure_at_ = relieved_at_ + lag_;
        excess->second -= std::min(excess->second, row.length);
        if (excess->second == 0) excess_bytes_.erase(excess);
    }
    return relieves;
}

}  // namespace lumeofs::metad
