// SPDX-License-Identifier: Apache-2.0
#include "metad/consensus/group.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "common/base/checksum.h"
#include "metad/consensus/founding.h"
#include "metad/raft/membership.h"

namespace lumeofs::consensus {

std::string readmit_command(NodeId node) {
    return fmt::format("lumeofs raft readmit {}", node.value);
}

uint64_t Group::checksum_of_peers() const {
    return checksum(raft::encode_membership({peers_})) | 1;
}

const raft::Member* Group::awaited() const {
    for (const raft::Member& member : membership_.members) {
        if (member.role == raft::MemberRole::awaited) return &member;
    }
    return nullptr;
}

bool Group::introduced(const Sender& sender) {
    Introduction& known = heard_[sender.node];
    const bool other_disk = known.disk != sender.disk;
    known = {sender.disk,
             sender.cluster,
             sender.peers,
             sender.member,
             sender.disk_full,
             sender.wants_state.value != 0,
             sender.stable,
             sender.stable_term,
             sender.found,
             sender.address,
             loop_.now(),
             sender.detached,
             sender.cannot_accept};
    return other_disk;
}

const Introduction* Group::heard(NodeId node, Nanos within) const {
    const auto found = heard_.find(node);
    if (found == heard_.end() || loop_.now() - found->second.at >= within) return nullptr;
    return &found->second;
}

bool Group::is_member() const {
    const raft::Member* self = find(own_.node);
    return self != nullptr && self->disk == own_.node_uuid;
}

bool Group::answers(const raft::Member& member) const {
    const Introduction* said = heard(member.id, kIntroductionHolds);
    return said != nullptr && said->disk == member.disk && silent_for(member) < kIntroductionHolds;
}

Nanos Group::silent_for(const raft::Member& member) const {
    const Introduction* said = heard(member.id);
    const Nanos heard_at = said != nullptr && said->disk == member.disk ? said->at : since_;
    const auto response = responded_at_.find({member.id, member.disk});
    return loop_.now() -
           (response == responded_at_.end() ? heard_at : std::min(heard_at, response->second));
}

bool Group::only_sends(const raft::Member& member) const {
    const Introduction* said = heard(member.id, 2 * kElectionTimeoutMax);
    return said != nullptr && silent_for(member) - (loop_.now() - said->at) > kElectionTimeoutMin;
}

void Group::expect_responses(bool leads) {
    auto before = std::exchange(responded_at_, {});
    if (!leads) return;
    for (const raft::Member& member : membership_.members)
        responded_at_.insert(*before.try_emplace({member.id, member.disk}, loop_.now()).first);
}

void Group::responded(const Sender& sender) {
    const auto response = responded_at_.find({sender.node, sender.disk});
    if (response != responded_at_.end()) response->second = loop_.now();
}

bool Group::came_back_empty(const raft::Member& member) const {
    const Introduction* said = heard(member.id);
    return said != nullptr && said->disk != member.disk;
}

bool Group::disk_full(NodeId node) const {
    if (node == own_.node) return disk_full_;
    const Introduction* said = heard(node);
    return said != nullptr && said->disk_full;
}

void Group::note_cannot_accept(Nanos duration) {
    cannot_accept_until_ = std::max(cannot_accept_until_, loop_.now() + duration);
}

bool Group::cannot_accept(NodeId node) const {
    if (node == own_.node) return loop_.now() < cannot_accept_until_;
    const Introduction* said = heard(node);
    return said != nullptr && said->cannot_accept;
}

bool Group::has_room() const {
    const std::vector<NodeId> voters = membership_.voters();
    const auto full = std::count_if(
        voters.begin(), voters.end(), [this](NodeId node) { return disk_full(node); });
    return voters.size() - static_cast<size_t>(full) > voters.size() / 2;
}

NodeId Group::successor(const std::vector<raft::FollowerStatus>& followers, bool with_room) const {
    NodeId best;
    LogIndex furthest;
    for (const raft::FollowerStatus& follower : followers) {
        const raft::Member* member = find(follower.id);
        const bool votes = member != nullptr && member->role == raft::MemberRole::voter;
        if (!votes || !answers(*member) || heard(member->id)->lacks_state) continue;
        if (with_room && (disk_full(member->id) || cannot_accept(member->id))) continue;
        if (best && follower.match <= furthest) continue;
        best = member->id;
        furthest = follower.match;
    }
    return best;
}

bool Group::is_standby(NodeId node) const {
    const raft::Member* member = find(node);
    return member != nullptr && member->role == raft::MemberRole::standby;
}

std::vector<NodeId> Group::other_members() const {
    std::vector<NodeId> all;
    for (const auto& [node, said] : heard_) {
        if (said.member && !is_standby(node)) all.push_back(node);
    }
    return all;
}

std::string Group::needs_people() const {
    if (!has_log()) return why_it_waits(*this);
    const bool member = is_member();
    auto members = membership_.members;
    std::erase_if(members,
                  [this](const auto& one) { return one.id != own_.node && is_standby(one.id); });
    const bool others_lost =
        std::all_of(members.begin(), members.end(), [this](const raft::Member& other) {
            return other.id == own_.node || came_back_empty(other);
        });
    if (others_lost && other_members().empty() && (members.size() > 1 || !member)) {
        return fmt::format(
            "no other metad can vote: their disks are new or may have lost data. Are their disks "
            "mounted? If no newer disks exist, continue from this one: lumeofs raft recover {}. "
            "Changes that had not reached it will be lost",
            own_.node.value);
    }
    if (member) return "";
    if (is_taken_out_) {
        return fmt::format(
            "this metad was removed from the group: stop it. To add it again, unless another "
            "server has replaced it, run: {}",
            readmit_command(own_.node));
    }
    return fmt::format(
        "this metad cannot vote. If it was removed from the group, stop it. Otherwise its disk was "
        "replaced or rolled back: if no newer disk exists, run: {}",
        readmit_command(own_.node));
}

std::string Group::silent(Nanos within) const {
    std::string silent;
    for (const raft::Member& member : members()) {
        if (member.id == own_.node || heard(member.id, within) != nullptr) continue;
        silent += fmt::format(
            "{}metad {} ({})", silent.empty() ? "" : ", ", member.id.value, member.address);
    }
    return silent;
}

// A majority is missing, or the next election is near.
std::string Group::no_leader() const {
    const std::string who = silent(kElectionTimeoutMax);
    if (who.empty()) return "no leader is known";
    return fmt::format(
        "no leader is known; unreachable: {}. Start the servers that are down; use an empty "
        "data_dir if a disk is permanently lost",
        who);
}

}  // namespace lumeofs::consensus
