// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/routes/legacy_fields.h"

#include <fmt/format.h>

#include "common/base/words.h"

namespace lumeofs::metad {

Json legacy_status_fields(const Leader& leader, const Facts& facts) {
    const ClusterRow cluster = leader.state.cluster();
    const Totals totals = leader.state.totals();
    const ChunkCount& count = facts.count;
    return {{"cluster_id",
             fmt::format("{:016x}{:016x}", cluster.cluster_id_high, cluster.cluster_id_low)},
            {"sessions", leader.clients.sessions.size()},
            {"replicas", {{"default", facts.wanted}, {"min_write", facts.least}}},
            {"files", totals.inodes},
            {"bytes", totals.bytes},
            {"chunks",
             {{"total", totals.chunks},
              {"under_replicated", totals.under_replicated},
              {"on_absent_nodes", count.on_offline_nodes},
              {"unreadable", count.with_fewer_than(1) + facts.lost_chunks},
              {"unwritable", count.with_fewer_than(facts.least) - count.coded_few},
              {"garbage_copies", totals.garbage}}}};
}

Json legacy_chunkd_fields(const Facts& facts, const ChunkdFacts& node) {
    Json out = {{"node", node.id.value},
                {"incarnation", node.incarnation},
                {"orders", node.pending_orders},
                {"silent_ms", node.sent_heartbeat ? node.silent / kMillisecond : -1}};
    const auto seen = facts.seen.find(chunkd_name(node.id));
    const Json reported = seen == facts.seen.end() ? Json() : seen->second.status.json;
    for (const char* key : {"reads", "writes", "corrupt_blocks", "log_bytes"})
        out.set(key, reported[key].number());
    return out;
}

Json legacy_chunk_fields(const Leader& leader, const ChunkRow& row) {
    std::vector<Json> members;
    for (const NodeId node : row.holders()) {
        members.push_back({{"node", node.value},
                           {"state", wire::EnumNameNodeState(leader.chunkds.state_of(node))}});
    }
    return {{"chunk", row.id.value},
            {"inode", leader.state.user_of(row).ino.value},
            {"length", row.length},
            {"joiner", row.stripe ? row.stripe->joiner.value : row.joiner.value},
            {"members", members}};
}

Json legacy_member_fields(const ConsensusStatus::Member& member) {
    return {{"node", member.node.value},
            {"learner", member.learner},
            {"silent_ms", member.silent_for / kMillisecond}};
}

Json legacy_leader_fields(const Leader& leader) {
    const ConsensusStatus status = leader.consensus.status();
    std::vector<Json> members;
    members.reserve(status.members.size());
    for (const auto& member : status.members) {
        members.push_back(legacy_member_fields(member).merge(
            {{"address", member.address}, {"match_index", member.match.value}}));
    }
    return {{"node", leader.settings.self.value},
            {"role", "leader"},
            {"leader", status.leader.value},
            {"last_index", status.last.value},
            {"commit_index", status.commit.value},
            {"applied_index", status.applied.value},
            {"log_first_index", status.first.value},
            {"log_bytes", status.log_bytes},
            {"trouble", status.trouble},
            {"members", members}};
}

}  // namespace lumeofs::metad
