// SPDX-License-Identifier: Apache-2.0
// Numbers and addresses that the tables know.
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/ops/op.h"
#include "metad/namespace/quotas/quotas.h"

namespace lumeofs::metad {

// Of the quotas above and the caller's, those with the least room. total_bytes is 0 without one.
// With a growth, `changes` is the most by which a byte quota of the file is exceeded.
Reply stat_fs(Tables& t, const wire::CallerT& caller, const wire::StatFsT& op) {
    const InodeId ino{op.ino};
    Reply reply;
    reply.statfs = std::make_unique<wire::StatFsInfoT>();
    reply.statfs->files = t.state.totals.inodes;
    reply.statfs->chunks = t.state.totals.chunks;
    add_quota_rooms(t, ino, &reply);
    InodeRow dir = t.inodes.load(ino).value_or(InodeRow());
    for (const RuleRow& rule : op.growth != 0 ? quotas_of(t, dir) : std::vector<RuleRow>()) {
        const uint64_t used = t.tree.quota_usage(rule.ino).bytes;
        reply.changes =
            std::max(reply.changes, used - std::min(used, rule.limit(rule.bytes, t.state.now_ns)));
    }
    if (!dir.is_dir()) dir = t.inodes.load(dir.parent).value_or(InodeRow());
    wire::StatFsInfoT& info = *reply.statfs;
    // A growth is that of a file, whose owner need not be the caller.
    for (const RuleRow& rule :
         op.growth != 0 ? t.rules.quotas_over(dir.ino) : quotas_for_caller(t, caller, dir)) {
        const Sums used = t.tree.quota_usage(rule.ino);
        const auto shown = [&](const Quota& quota) {
            const uint64_t limit = rule.limit(quota, t.state.now_ns);
            return limit == Quota::kNoLimit ? quota.soft : limit;
        };
        const uint64_t bytes = shown(rule.bytes), free = bytes - std::min(bytes, used.bytes);
        if (bytes != 0 && (info.total_bytes == 0 || free < info.free_bytes))
            info.total_bytes = bytes, info.free_bytes = free;
        const uint64_t inodes = shown(rule.inodes), files = std::min(inodes, used.inodes());
        if (inodes != 0 && (info.files_max == 0 || inodes - files < info.files_max - info.files))
            info.files_max = inodes, info.files = files;
    }
    return reply;
}

Reply get_nodes(Tables& t, const wire::GetNodesT& op) {
    Reply reply;
    reply.nodes_version = t.state.nodes_version;
    if (op.known_version != 0 && op.known_version == t.state.nodes_version) return reply;
    for (const NodeRow& row : t.nodes.all()) {
        reply.nodes.push_back(std::make_unique<wire::NodeAddressT>(address_of(row)));
    }
    return reply;
}

}  // namespace lumeofs::metad
