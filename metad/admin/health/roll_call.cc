// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/roll_call.h"

#include <utility>

#include "metad/jobs/base/polling.h"

namespace lumeofs::metad {
namespace {

constexpr Nanos kRollCallPatience = kElectionTimeoutMax;  // then a metad counts as down

}  // namespace

void RollCall::take(Task then) {
    next_.push_back(std::move(then));
    if (current_.empty()) begin_round();
}

bool RollCall::is_missing(NodeId chunkd) const {
    const auto missed = missed_at_.find(chunkd);
    return missed != missed_at_.end() && leader_.chunkds.nodes.usable(chunkd) &&
           leader_.chunkds.nodes.at(chunkd).last_beat <= missed->second;
}

void RollCall::begin_round() {
    current_ = std::exchange(next_, {});
    began_ = leader_.loop.now();
    for (const auto& member : leader_.consensus.status().members) {
        if (member.node != leader_.settings.self && answers(member))
            ask(member.address, member.node, true);
    }
    for (const NodeRow& row : leader_.node_rows()) {
        if (leader_.chunkds.nodes.usable(row.id) && !is_missing(row.id))
            ask(row.address, row.id, false);
    }
    poll();
}

void RollCall::ask(const std::string& address, NodeId node, bool is_metad) {
    (is_metad ? metads_ : chunkds_).insert(node);
    const auto answered = [=, this, round = round_](const ApiAnswer& answer) {
        if (round != round_) return;
        if (answer.error_code() == "unreachable") {
            // Unless its own connection has ended too, a heartbeat may still come.
            if (is_metad || !leader_.chunkds.nodes.usable(node) ||
                leader_.chunkds.nodes.at(node).peer)
                return;
            missed_at_[node] = leader_.loop.now();
        }
        (is_metad ? metads_ : chunkds_).erase(node);
        end_round_if_complete();
    };
    asker_.ask(address, {"GET", "/health"}, kRollCallPatience, leader_.guarded(answered));
}

// A heartbeat counts as a response, unless it may have been on its way when the round began.
void RollCall::poll() {
    const Nanos now = leader_.loop.now(), fresh_from = began_ + kRaftTick;
    for (const auto& member : leader_.consensus.status().members) {
        if (!answers(member) || now - member.silent_for > fresh_from) metads_.erase(member.node);
    }
    std::erase_if(chunkds_, [&](NodeId node) {
        return !leader_.chunkds.nodes.usable(node) ||
               leader_.chunkds.nodes.at(node).last_beat > fresh_from;
    });
    if (now - fresh_from > kRollCallPatience) {
        for (const NodeId node : std::exchange(chunkds_, {})) missed_at_[node] = now;
        metads_.clear();
    }
    leader_.loop.after(kRaftTick, leader_.guarded([this, round = round_] {
        if (round == round_) poll();
    }));
    end_round_if_complete();
}

void RollCall::end_round_if_complete() {
    if (!metads_.empty() || !chunkds_.empty()) return;
    ++round_;
    const std::vector<Task> waiting = std::exchange(current_, {});
    if (!next_.empty()) begin_round();
    for (const Task& then : waiting) then();
}

}  // namespace lumeofs::metad
