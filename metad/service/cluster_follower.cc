// SPDX-License-Identifier: Apache-2.0
#include "metad/service/cluster_follower.h"

#include "common/base/log.h"
#include "common/base/planted_bug.h"

namespace lumeofs::metad {
namespace {

constexpr uint64_t kUpToDate = 1'000;         // entries behind
constexpr Nanos kSteadyAfter = 30 * kSecond;  // one that comes and goes does not lead
constexpr Nanos kDetachedFor = 10 * kSecond;

}  // namespace

std::vector<Seat> seats_of(const ConsensusStatus& group) {
    std::vector<Seat> seats;
    for (const auto& one : group.members) {
        const bool is_well = one.serves && !one.came_back_empty && one.match &&
                             one.match.value + kUpToDate >= group.commit.value;
        seats.push_back({one.node, !one.learner, is_well, one.came_back_empty});
    }
    return seats;
}

void ClusterFollower::tick() {
    if (is_proposing_ || !leader_.state.is_bootstrapped()) return;
    hand_over_if_detached();
    const uint64_t standing = leader_.cluster->standing();
    const uint64_t followed = record::Followed::load(leader_.records()).standing;
    if (standing < followed && !planted_bug("volumes.follows_backwards")) return;
    const std::optional<record::FollowStep> difference = find_difference();
    const std::vector<SeatStep> steps = find_steps();
    if (!difference && steps.empty()) return;
    if (standing > followed) return propose({record::Followed{standing}.save()});
    if (difference) propose(*difference);
    for (const SeatStep& step : steps) take(step);
}

// Admin commands and revocations reach a volume only through its leader's replica of group 0.
void ClusterFollower::hand_over_if_detached() {
    NodeId next;
    if (!leader_.cluster->consensus.leader()) {
        for (const auto& one : leader_.consensus.status().members) {
            if (one.node != leader_.settings.self && !one.learner && one.serves && !one.detached &&
                !one.disk_full)
                next = one.node;
        }
    }
    if (!next) detached_since_ = leader_.loop.now();
    if (leader_.loop.now() - detached_since_ > kDetachedFor) take({SeatStep::hand_over, next});
}

std::optional<record::FollowStep> ClusterFollower::find_difference() {
    const std::pair now(leader_.cluster->standing(), leader_.state.nodes_version());
    if (now == alike_at_) return std::nullopt;
    const auto is_known = [this](NodeId chunkd) {
        return leader_.chunkds.nodes.find(chunkd) != nullptr;
    };
    auto step = record::next_follow_step(leader_.cluster->records(), leader_.records(), is_known);
    if (!step) alike_at_ = now;
    return step;
}

std::vector<SeatStep> ClusterFollower::find_steps() {
    const Volume* volume = leader_.cluster->map().find(leader_.settings.group);
    if (volume == nullptr || volume->is_deleted() || volume->wanted.empty()) return {};
    const ConsensusStatus group = leader_.consensus.status();
    const std::vector<Seat> seats = seats_of(group);
    const auto first = std::ranges::find(seats, volume->wanted[0], &Seat::node);
    const auto member = group.members.begin() + (first - seats.begin());
    const bool may_lead =
        first != seats.end() && first->is_well && !member->disk_full && !member->detached;
    if (!may_lead) unsteady_at_ = leader_.loop.now();
    const bool is_steady =
        may_lead && (!volume->settled || leader_.loop.now() - unsteady_at_ > kSteadyAfter);
    return next_steps(volume->wanted, seats, leader_.settings.self, is_steady);
}

void ClusterFollower::propose(const record::FollowStep& step) {
    if (step.removed_chunkd) leader_.chunkds.nodes.find(step.removed_chunkd)->taken_out = false;
    is_proposing_ = true;
    leader_.propose(step.change, [this](const Status&) { is_proposing_ = false; });
}

// A step that is refused is found again with the next tick.
void ClusterFollower::take(const SeatStep& step) {
    if (!under_way_.insert(step.node).second) return;
    const GroupOrder::Kind kind = step.kind == SeatStep::take_in  ? GroupOrder::take_in
                                  : step.kind == SeatStep::remove ? GroupOrder::remove
                                                                  : GroupOrder::transfer;
    leader_.consensus.order(
        {kind, step.node}, leader_.guarded([this, step](const Result<std::string>& said) {
            constexpr const char* kDone[] = {"is taken in", "is taken out", "is to lead"};
            if (said) LFS_LOG(info, "metad {} {}", step.node.value, kDone[step.kind]);
            const Nanos rest = said && step.kind == SeatStep::hand_over ? kElectionTimeoutMax : 0;
            leader_.loop.after(rest,
                               leader_.guarded([this, step] { under_way_.erase(step.node); }));
        }));
}

}  // namespace lumeofs::metad
