// SPDX-License-Identifier: Apache-2.0
#include "metad/consensus/founding.h"

#include <fmt/format.h>

namespace lumeofs::consensus {
namespace {

// The metad that keeps a new cluster from being founded in the place of one that is not there any
// more.
std::string who_knows(const Group& group) {
    raft::Uuid known = group.own().known;
    std::string who;
    for (const raft::Member& peer : group.peers()) {
        const Introduction* other = group.heard(peer.id, kIntroductionHolds);
        const raft::Uuid cluster = peer.id == group.own().node ? group.own().known
                                   : other                     ? other->cluster
                                                               : raft::Uuid();
        if (!cluster) continue;
        if (!known || known == kUnnamedCluster) known = cluster;
        who += fmt::format("{}metad {}", who.empty() ? "" : ", ", peer.id.value);
    }
    if (who.empty()) return "";
    return fmt::format(
        "not creating a new cluster: {} already exists, but no metad with its data is reachable. "
        "Are the metadata disks mounted? A metad resumes once its disk is there. If all are "
        "permanently lost, restore a backup (BACKUP.md). To create a new cluster instead, stop the "
        "metads, empty the data_dir of {}, and delete the *.history and *.used files beside their "
        "configurations and keys",
        known == kUnnamedCluster ? "one" : "cluster " + known.to_string(),
        who);
}

}  // namespace

std::optional<raft::Membership> may_found(const Group& group) {
    raft::Membership first{group.peers()};
    if (first.members.empty() || first.members.front().id != group.own().node) return std::nullopt;
    first.members.front().disk = group.own().node_uuid;
    for (size_t i = 1; i < first.members.size(); ++i) {
        raft::Member& member = first.members[i];
        const Introduction* other = group.heard(member.id, kIntroductionHolds);
        if (other == nullptr || other->cluster || other->peers != group.checksum_of_peers()) {
            return std::nullopt;
        }
        member.disk = other->disk;
        member.role = raft::MemberRole::awaited;
    }
    return first;
}

std::string why_it_waits(const Group& group) {
    for (const auto& [node, other] : group.all_heard()) {
        if (!other.cluster || other.peers != 0) continue;
        return fmt::format(
            "this metad is empty, and metad {} already belongs to cluster {}: this one is inactive "
            "until it is admitted. Is its disk mounted? If it is new, or its old disk is "
            "permanently lost, run: {} (if there is no leader, first follow the advice of metad "
            "{})",
            node.value,
            other.cluster.to_string(),
            readmit_command(group.own().node),
            node.value);
    }
    if (std::string why = who_knows(group); !why.empty()) return why;
    for (const raft::Member& peer : group.peers()) {
        const Introduction* other = group.heard(peer.id, kIntroductionHolds);
        if (other == nullptr || other->peers == group.checksum_of_peers()) continue;
        return fmt::format(
            "metad {} has a different list of peers in its configuration: a new cluster needs the "
            "same list on all servers",
            peer.id.value);
    }
    const std::string silent = group.silent(kIntroductionHolds);
    if (silent.empty()) return "a new cluster is being created";
    return "this metad is empty, and a new cluster starts only when all its metads are running; "
           "unreachable: " +
           silent;
}

std::string who_has_no_vote(const Group& group, const std::function<bool(NodeId)>& is_retired) {
    std::string strangers;
    size_t votes = 0;
    for (const raft::Member& peer : group.peers()) {
        const raft::Member* member = group.find(peer.id);
        if (member == nullptr) {
            if (is_retired && is_retired(peer.id)) continue;
            strangers += strangers.empty() ? readmit_command(peer.id)
                                           : fmt::format(", then {}", peer.id.value);
        } else if (member->role == raft::MemberRole::voter) {
            ++votes;
        }
    }
    if (strangers.empty()) return "";
    return fmt::format("only {} of the {} configured metads {}. Run: {}",
                       votes,
                       group.peers().size(),
                       votes == 1 ? "votes; the loss of its disk loses everything" : "vote",
                       strangers);
}

}  // namespace lumeofs::consensus
