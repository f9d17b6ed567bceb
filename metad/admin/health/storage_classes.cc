// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/storage_classes.h"

#include "common/base/words.h"
#include "metad/admin/health/gather.h"
#include "metad/chunks/state/shared_disks.h"

namespace lumeofs::metad {

void gather_classes(const LeaderParts& at, Facts* facts) {
    const auto& moves = at.leader.chunkds.class_moves;
    for (const auto& [wanted, chunks] : moves.waiting) {
        if (chunks > 0) facts->off_class[wanted.text()] = chunks;
    }
    if (moves.due == 0) return;
    facts->policy_moves.state = "running";
    facts->policy_moves.done = moves.moved;
    facts->policy_moves.left = moves.due;
}

void diagnose_classes(const Facts& facts, std::vector<Problem>& found) {
    if (const Progress& task = facts.policy_moves; task.left > 0) {
        const std::string title =
            count_text(task.left, "chunk") + " to move to the class of their policy";
        found.push_back({"CLASS_MOVING", "", title, {}, "", task.left, {}, task});
        found.back().is_routine = true;
    }
    for (const auto& [name, chunks] : facts.off_class) {
        ClassSpace sum;
        uint64_t servers = 0;
        for (const ChunkdFacts& node : facts.chunkds) {
            const ClassSpace own = class_space(node.disks, StorageClass::of(name));
            if (!node.online() || node.decommissioning || own.disks == 0) continue;
            sum.free += own.free;
            ++servers;
        }
        const std::string title =
            fmt::format("{} waiting for the class {}, which has {} free on {}",
                        count_text(chunks, "chunk"),
                        name,
                        size_text(sum.free),
                        count_text(servers, "server"));
        found.push_back({"CLASS_SHORT", name, title, {}, "", chunks});
    }
}

std::vector<Json> classes_json(const Facts& facts) {
    SharedDisks shared;
    std::vector<const ChunkdFacts*> nodes;
    std::set<std::string> names;
    for (const ChunkdFacts& node : facts.chunkds) {
        if (!node.online() || node.decommissioning) continue;
        nodes.push_back(&node);
        shared.add(node.host, node.disks);
        for (const wire::DiskInfoT& disk : node.disks) {
            if (disk.storage_class != 0 && !disk.failed)
                names.insert(StorageClass{disk.storage_class}.text());
        }
    }
    std::vector<Json> classes;
    for (const std::string& name : names) {
        ClassSpace sum;
        uint64_t servers = 0;
        for (const ChunkdFacts* node : nodes) {
            const ClassSpace own =
                shared.class_share(node->host, node->disks, StorageClass::of(name));
            sum = {sum.total + own.total,
                   sum.used + own.used,
                   sum.free + own.free,
                   sum.disks + own.disks};
            if (own.disks > 0) ++servers;
        }
        classes.push_back({{"name", name},
                           {"servers", servers},
                           {"disks", sum.disks},
                           {"total_bytes", sum.total},
                           {"used_bytes", sum.used},
                           {"free_bytes", sum.free}});
    }
    return classes;
}

}  // namespace lumeofs::metad
