// SPDX-License-Identifier: Apache-2.0
// RaftDriver for people: their orders, and what it says of itself.
#include "common/base/log.h"
#include "common/base/words.h"
#include "metad/consensus/driver.h"
#include "metad/consensus/founding.h"

namespace lumeofs::consensus {
namespace {

constexpr Nanos kUnfitAfterShortage = 3 * kSecond;
constexpr Nanos kUnfitAfterLeading = 10 * kMinute;

std::string shortage_text(NodeId node) {
    return metad_name(node) + " has recently lacked file descriptors or memory for new connections";
}

RaftRole role_of(raft::Role role, bool learner) {
    switch (role) {
        case raft::Role::leader: return RaftRole::leader;
        case raft::Role::pre_candidate:
        case raft::Role::candidate: return RaftRole::candidate;
        case raft::Role::follower: break;
    }
    return learner ? RaftRole::learner : RaftRole::follower;
}

}  // namespace

void RaftDriver::order(const GroupOrder& order, GroupAnswer done) {
    if (!running_) return done(Status(Errc::unavailable, "consensus has stopped"));
    const NodeId node = order.node;
    switch (order.kind) {
        case GroupOrder::take_in:
            return changes_.take_in(node, raft::MemberRole::learner, std::move(done));
        case GroupOrder::add_standby:
            return changes_.take_in(node, raft::MemberRole::standby, std::move(done));
        case GroupOrder::promote: return changes_.promote(node, done);
        case GroupOrder::recover: return changes_.recover(order, done);
        case GroupOrder::compact:
            return compaction_.start(true, [done] { done(std::string("the log is compacted")); });
        case GroupOrder::remove:
            if (const Status may = changes_.may_remove(node); !may.is_ok()) return done(may);
            if (node != options_.node) return changes_.remove(node, done);
            ignore(transfer_leadership({}), "the asker comes again");
            return done(
                Status(Errc::not_leader, "the leader transfers leadership before it is removed"));
        case GroupOrder::transfer: break;
    }
    const raft::Member* next = group_.find(node);
    if (node && !(group_.membership().is_voter(node) && group_.answers(*next))) {
        return done(
            Status(Errc::conflict,
                   metad_name(node) + " cannot lead: it is not a voter, or does not respond"));
    }
    if (options_.group != 0 && group_.cannot_accept(node))  // or the volume would move back
        return done(Status(Errc::conflict, shortage_text(node)));
    const Status begun = transfer_leadership(node);
    done(begun.is_ok() ? Result(std::string("leadership is being transferred")) : begun);
}

void RaftDriver::note_leader() {
    if (!leader() || figures_.term == term()) return;
    const NodeId before = std::exchange(figures_.leader, leader());
    figures_.term = term();
    ++figures_.elections;
    // One that has handed over was heard a moment ago.
    const Nanos timeout = options_.tick * options_.election_ticks;
    if (before && before != options_.node && group_.heard(before, timeout / 2) == nullptr) {
        figures_.silences.push_back(env_.loop.now());
        if (figures_.silences.size() > ConsensusFigures::kSilencesKept)
            figures_.silences.pop_front();
    }
    if (raft_.leads()) return;
    // Operators grep for these words, in both languages of their manuals.
    LFS_LOG(info,
            "follows leader {}, term {}: heartbeat received (收到心跳)",
            metad_name(leader()),
            term().value);
}

Status RaftDriver::transfer_leadership(NodeId target) {
    if (!running_) return Status(Errc::unavailable, "consensus has stopped");
    for (const bool with_room : {true, false}) {
        if (!target) target = group_.successor(raft_.status().followers, with_room);
    }
    if (!target) return Status(Errc::unavailable, "no other server can lead now");
    const Errc code = raft_.step(raft::TransferLeadership{target})->code;
    return code == Errc::ok ? Status() : Status(code, "cannot transfer leadership now");
}

// False: the disk hangs, and this member stays silent. Every commit waits for the leader's disk, so
// a slow leader hands over too, but rarely: the others may be as slow.
bool RaftDriver::disk_keeps_up() {
    if (raft_.leads() && !votes_alone() && log().is_stalled()) {
        LFS_LOG(warn, "the disk of the Raft log does not respond: giving up the leadership");
        raft_.step(raft::StepDown{});
    }
    if (ready_ && storage_->log->report_slow(env_.loop.now()) && transfer_leadership({}).is_ok())
        LFS_LOG(warn, "the disk of the Raft log keeps stalling: handing the leadership over");
    return !log().is_stalled();
}

// Told again and again while it lasts: what does not come about now is tried again then.
void RaftDriver::set_disk_full(bool full) {
    group_.set_disk_full(full);
    if (!full || !ready_) return;
    const NodeId next = group_.successor(raft_.status().followers, true);
    if (!next) return;
    LFS_LOG(warn, "the disk is full: metad {} is to lead, which has room", next.value);
    ignore(transfer_leadership(next), "tried again when the disk is measured next");
}

// The clients' connections may be the cause, and they follow the leader. So a former leader stays
// unfit long after they have left it, or the leadership would circle.
void RaftDriver::note_cannot_accept() {
    const bool has_lasted = group_.cannot_accept(options_.node);
    const bool must_go = has_lasted && ready_;
    group_.note_cannot_accept(must_go ? kUnfitAfterLeading : kUnfitAfterShortage);
    const NodeId next = must_go ? group_.successor(raft_.status().followers, true) : NodeId{};
    if (!next) return;
    LFS_LOG(warn, "cannot accept connections: handing the leadership to {}", metad_name(next));
    ignore(transfer_leadership(next), "tried again with the next call");
}

Result<std::vector<raft::Entry>> RaftDriver::load_entries(LogIndex first,
                                                          LogIndex last,
                                                          uint64_t bytes) {
    if (first <= log().floor().index || last > log().last())
        return Status(Errc::stale, "the log does not have these entries any more");
    return storage_->log->load_entries(first, last, bytes);
}

std::string RaftDriver::leader_address() const {
    const raft::Member* member = group_.find(leader());
    return member == nullptr ? "" : member->address;
}

ConsensusStatus RaftDriver::status() const {
    const raft::NodeStatus core = raft_.status();
    const raft::Member* self = group_.find(options_.node);
    ConsensusStatus status;
    status.role = role_of(core.role, self != nullptr && self->role != raft::MemberRole::voter);
    status.term = core.term;
    status.leader = core.leader;
    status.last = core.last;
    status.last_term = core.last_term;
    status.commit = core.commit;
    status.applied = raft_.state().applied();
    status.first = storage_->log->floor().index + 1;
    status.log_bytes = storage_->log->live_bytes();
    for (const raft::Member& member : group_.membership().members) {
        ConsensusStatus::Member out;
        out.node = member.id;
        out.address = member.address;
        out.learner = member.role != raft::MemberRole::voter;
        out.standby = member.role == raft::MemberRole::standby;
        out.disk = member.disk.to_string();
        out.came_back_empty = group_.came_back_empty(member);
        out.disk_full = group_.disk_full(member.id);
        if (member.id == options_.node) out.match = core.stable;
        for (const raft::FollowerStatus& follower : core.followers) {
            if (follower.id != member.id) continue;
            out.match = follower.match;
            out.silent_for = group_.silent_for(member);
            out.only_sends = group_.only_sends(member);
            const Introduction* said = group_.heard(member.id);
            out.detached = said != nullptr && said->detached;
            out.behind = (said != nullptr && said->lacks_state) ||
                         (leadership_ && leadership_->is_behind(follower.match));
            out.serves = follower.match && !out.behind &&
                         (!leadership_ || follower.match >= leadership_->inherited()) &&
                         out.silent_for < 3 * options_.tick * options_.heartbeat_ticks;
        }
        status.members.push_back(std::move(out));
    }
    status.trouble = trouble();
    return status;
}

std::string RaftDriver::trouble() const {
    if (!failure_.is_ok()) return failure_.to_string();
    if (options_.neighbours) return "";  // the status of the cluster speaks for a volume
    if (const std::string advice = group_.needs_people(); !advice.empty()) return advice;
    if (raft_.lacks_state()) {
        return raft_.leads() ? "its database was lost or damaged: another metad takes over once it "
                               "has caught up with this one's log"
                             : "its database was lost or damaged: it waits for one from the leader";
    }
    if (const std::string states = comparison_.trouble(); ready_ && !states.empty()) return states;
    if (const raft::Member* awaited = group_.awaited()) {
        return fmt::format("the cluster becomes available when metad {} has joined",
                           awaited->id.value);
    }
    for (const raft::Member& member : group_.membership().members) {
        const bool is_heard = member.id == options_.node || group_.answers(member);
        if (ready_ && is_heard && group_.cannot_accept(member.id)) {
            return shortage_text(member.id) +
                   ": raise its limit of open files (LimitNOFILE), or restart it";
        }
    }
    return leader() ? who_has_no_vote(group_, options_.is_retired) : group_.no_leader();
}

}  // namespace lumeofs::consensus
