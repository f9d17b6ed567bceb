// SPDX-License-Identifier: Apache-2.0
#include "metad/consensus/member_changes.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "common/base/log.h"
#include "common/base/planted_bug.h"
#include "common/base/words.h"
#include "metad/consensus/founding.h"

namespace lumeofs::consensus {
namespace {

using Kind = raft::MembershipProposed::Kind;

constexpr Nanos kReadmitPatience = 2 * kSecond;
constexpr uint64_t kCaughtUp = 1'000;  // entries; a voter that lacks more would hold up commits

bool is_voter(const raft::Member& member) { return member.role == raft::MemberRole::voter; }

}  // namespace

// --- by itself ----------------------------------------------------------------------------------

void MemberChanges::introduce(PeerLinks& links) {
    const Nanos now = loop_.now();
    if (now - introduced_at_ < kIntroduceEvery) return;
    introduced_at_ = now;
    // The next leader may not know it: the entry that took it in may never have been committed.
    const bool unasked =
        group_.is_member() && !is_voter(*group_.find(group_.own().node)) && !raft_.soft().leader;
    if (!group_.has_log() || !group_.is_member() || unasked) links.introduce();
    if (!group_.has_log()) try_to_found();
    if (is_gone_) return;
    const std::string advice = group_.needs_people();
    if (advice == told_ || now - group_.since() < kElectionTimeoutMax) return;
    told_ = advice;
    if (!advice.empty()) LFS_LOG(warn, "{}", advice);
}

void MemberChanges::try_to_found() {
    const Identity& own = raft_.storage().identity;
    if (!may_found_ || group_.has_log() || own.cluster || own.known) return;
    std::optional<raft::Membership> first = may_found(group_);
    if (!first) return;
    const Status status = raft_.storage().join_cluster(own.node_uuid);
    if (!status.is_ok()) return raft_.fail(status);
    LFS_LOG(info, "founding cluster {}", own.cluster.to_string());
    raft_.step(raft::Found{std::move(*first)});
    raft_.step(raft::Campaign{});
}

Status MemberChanges::know_cluster(const Sender& sender) {
    // A founder that loses its first entry has founded nothing.
    const bool founded = sender.cluster && sender.stable.value != 0;
    const bool peer = raft::Membership{group_.peers()}.find(sender.node) != nullptr;
    if (group_.has_log() || !founded || !peer) return Status();
    return raft_.storage().know_cluster(sender.cluster);
}

void MemberChanges::care_for_learners() {
    const auto& members = group_.membership().members;
    if (!raft_.leads() || std::all_of(members.begin(), members.end(), is_voter)) return;
    const raft::NodeStatus core = raft_.status();
    if (core.membership_index > core.commit) return;
    for (const raft::FollowerStatus& follower : core.followers) {
        const raft::Member member = *group_.find(follower.id);
        if (is_voter(member)) continue;
        if (group_.came_back_empty(member)) {
            const Introduction& said = *group_.heard(member.id);
            if (said.member) continue;  // it gets a new name first
            // It had no vote, so nothing rests on the disk that it lost.
            raft::Member other = member;
            other.disk = said.disk;
            raft_.step(raft::MembershipProposed{Kind::replace, other});
            return;
        }
        const bool caught_up = follower.match && follower.match + kCaughtUp >= core.last;
        if (member.role == raft::MemberRole::standby || !group_.answers(member) || !caught_up)
            continue;
        raft_.step(raft::MembershipProposed{Kind::promote, member});
        return;
    }
}

void MemberChanges::record_addresses(const PeerLinks& links, const std::string& own_address) {
    if (!raft_.leads()) return;
    for (const raft::Member& member : group_.membership().members) {
        const bool is_self = member.id == group_.own().node;
        if (!is_self && !group_.answers(member)) continue;
        const std::string& address = is_self ? own_address : group_.heard(member.id)->address;
        if (address == member.address || !is_dialable(address)) continue;
        if (!is_self && !links.reaches(member.id, address)) continue;
        const raft::Member moved{member.id, member.role, address, member.disk};
        if (raft_.step(raft::MembershipProposed{Kind::move, moved})->code == Errc::ok)
            LFS_LOG(info, "metad {} has moved to {}", moved.id.value, moved.address);
        return;
    }
}

// --- by people ----------------------------------------------------------------------------------

Errc MemberChanges::propose(const raft::MembershipProposed& change, ProposeDone done) {
    const raft::ProposalOutcome outcome = *raft_.step(change);
    if (outcome.code == Errc::ok) {
        proposals_.appended(outcome.first, outcome.term, std::move(done));
    }
    return outcome.code;
}

void MemberChanges::change(const raft::MembershipProposed& change,
                           std::function<void(Status)> done) {
    const Errc code = propose(change, [done](const Result<Bytes>& reply) { done(reply.status()); });
    if (code != Errc::ok)
        done(Status(code,
                    "the previous membership change must finish and all members must catch up "
                    "first: try again"));
}

void MemberChanges::promote(NodeId node, const Answer& done) {
    const std::string name = metad_name(node);
    const raft::Member* member = group_.find(node);
    if (member == nullptr) return done(Status(Errc::noent, name + " is not a member"));
    if (is_voter(*member)) return done(name + " is a voter");
    if (!group_.answers(*member))
        return done(Status(Errc::conflict, name + " does not respond: start it first"));
    change({Kind::promote, *member}, [=](const Status& status) {
        done(status.is_ok() ? Result(name + " is a voter") : status);
    });
}

Status MemberChanges::may_remove(NodeId node) const {
    size_t left = 0, answering = 0;
    for (const raft::Member& member : group_.membership().members) {
        if (member.id == node || !is_voter(member)) continue;
        ++left;
        const bool self = member.id == group_.own().node;
        if (self || (group_.answers(member) && !group_.heard(member.id)->lacks_state)) ++answering;
    }
    if (answering > left / 2) return ok_status();
    return Status(Errc::conflict,
                  fmt::format("without {}, only {} of {} would be online, leaving no majority: "
                              "start or add other servers first",
                              metad_name(node),
                              answering,
                              count_text(left, "voter")));
}

void MemberChanges::remove(NodeId node, const Answer& done) {
    const std::string gone = metad_name(node) + " is no longer a member: stop it";
    const raft::Member* member = group_.find(node);
    if (member == nullptr) return done(gone);
    change({Kind::remove, *member},
           [=](const Status& status) { done(status.is_ok() ? Result(gone) : status); });
}

void MemberChanges::take_in(NodeId node, raft::MemberRole role, Answer done) {
    if (planted_bug("consensus.no_way_back")) return done(Status(Errc::inval, "not admitted"));
    const Readmission asked{node, role, loop_.now(), std::move(done)};
    if (!readmitted(asked)) readmissions_.push_back(asked);
}

void MemberChanges::answer_readmissions() {
    for (const Readmission& asked : std::exchange(readmissions_, {})) {
        if (!readmitted(asked)) readmissions_.push_back(asked);
    }
}

void MemberChanges::fail_readmissions(const Status& why) {
    for (const Readmission& asked : std::exchange(readmissions_, {})) asked.done(why);
}

// Whether the question is answered. Only what was heard after it counts: the disk that answered
// just before may be the one that is lost.
//
// The old server goes with the same entry, and its vote with it. That costs no majority: this
// leader has one without it, since it does not answer, and of fewer voters not more are needed.
bool MemberChanges::readmitted(const Readmission& asked) {
    const NodeId node = asked.node;
    const auto say = [&asked](Result<std::string> answer) {
        asked.done(std::move(answer));
        return true;
    };
    if (!raft_.leads()) {
        const raft::Member* leader = group_.find(raft_.soft().leader);
        return say(Status(Errc::not_leader, leader == nullptr ? "" : leader->address));
    }
    const raft::Member* member = group_.find(node);
    const Introduction* here = group_.heard(node, loop_.now() - asked.asked_at);
    const bool standby =
        (member != nullptr ? member->role : asked.role) == raft::MemberRole::standby;
    const char* const vote = standby ? "; it has no vote until it is promoted"
                                     : "; it votes as soon as it has caught up";
    if (node == raft_.storage().identity.node ||
        (here != nullptr && member != nullptr && !group_.came_back_empty(*member))) {
        return say(fmt::format("metad {} is a member with its current disk{}",
                               node.value,
                               member != nullptr && is_voter(*member) ? "" : vote));
    }
    if (here != nullptr && !here->member) {
        const raft::MembershipProposed change{member == nullptr ? Kind::add_learner : Kind::replace,
                                              {node, asked.role, here->address, here->disk}};
        const Errc code = propose(change, [asked, vote](const Result<Bytes>& reply) {
            if (!reply) return asked.done(reply.status());
            asked.done(
                fmt::format("metad {} is admitted with its new disk{}", asked.node.value, vote));
        });
        if (code == Errc::ok) return true;
    }
    if (loop_.now() - asked.asked_at < kReadmitPatience) return false;
    if (here != nullptr) {
        return say(
            Status(Errc::unavailable, "the group cannot change its membership now: try again"));
    }
    return say(
        Status(Errc::conflict,
               fmt::format("metad {} is {}, and does not respond: start it, with an empty data_dir "
                           "if its disk is permanently lost, and run this again",
                           node.value,
                           member == nullptr ? "not a member" : "a member with its old disk")));
}

// Without a majority of disks no leader can ever be elected. Only if nobody else has a vote, or
// more in its log, is this one the best that is left.
void MemberChanges::recover(const GroupOrder& order, const Answer& done) {
    const NodeId node = order.node;
    const Identity& own = raft_.storage().identity;
    const auto refuse = [&done](std::string_view why) { done(Status(Errc::conflict, why)); };
    if (node != own.node) return done(Status(Errc::not_leader, ""));
    if (!group_.has_log()) return refuse("this metad has no log itself");
    if (raft_.soft().leader) return refuse("there is a leader: nothing is lost");
    if (raft_.lacks_state())
        return refuse("this metad has lost its own database. To recover from another one: " +
                      raft_.storage().how_to_replace);
    const auto may_have_disk = [&](NodeId other) {
        if (is_gone_) {
            return refuse(
                fmt::format("metad {} may still have its replica. If it is permanently lost, "
                            "remove it. If it is not newer than this one (`lumeofs raft status "
                            "--volume NAME`): {}. Then run this again",
                            other.value,
                            raft_.storage().how_to_replace));
        }
        refuse(fmt::format(
            "metad {} may still have its disk. If that is permanently lost or older than this one, "
            "stop it, run lumeofs-metad-tool set-aside DATA_DIR there, start it, and run this "
            "again",
            other.value));
    };
    const auto is_gone = [&](NodeId other) {
        return is_gone_ &&
               (is_gone_(other) || std::ranges::count(order.without_replica, other) != 0);
    };
    for (NodeId other : group_.other_members()) {
        if (!is_gone(other)) return may_have_disk(other);
    }
    const raft::NodeStatus core = raft_.status();
    raft::Membership next = core.membership;
    std::erase_if(next.members, [&](const auto& one) { return one.id != node && is_gone(one.id); });
    for (raft::Member& member : next.members) {
        if (member.id == node) {
            member.role = raft::MemberRole::voter;
            member.disk = own.node_uuid;  // another one, if the disk was put back
            continue;
        }
        const Introduction* said = group_.heard(member.id, kIntroductionHolds);
        if (said == nullptr) return may_have_disk(member.id);
        if (std::pair(said->last_term, said->last) > std::pair(core.last_term, core.last)) {
            return refuse(
                fmt::format("metad {} has newer data than this one: lumeofs raft recover {}{}",
                            member.id.value,
                            member.id.value,
                            is_gone_ ? " --volume NAME" : ""));
        }
        if (!group_.is_standby(member.id)) member.role = raft::MemberRole::learner;
        member.disk = said->disk;
    }
    LFS_LOG(warn, "going on alone from entry {}, by command", core.last.value);
    raft_.step(raft::Found{std::move(next)});
    raft_.step(raft::Campaign{});
    done(fmt::format(
        "the cluster continues from the state of metad {}; the others replicate from it",
        node.value));
}

}  // namespace lumeofs::consensus
