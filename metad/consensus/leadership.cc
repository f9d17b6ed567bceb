// SPDX-License-Identifier: Apache-2.0
#include "metad/consensus/leadership.h"

#include <iterator>

namespace lumeofs::consensus {

Leadership::Leadership(Loop& loop, DurableRaft& raft, const Group& group, PeerLinks& links)
    : term(raft.soft().term),
      snapshots(loop, raft, group, links),
      loop_(loop),
      raft_(raft),
      group_(group),
      links_(links),
      inherited_(raft.state().applied()),
      later_(loop) {
    ask_all();
}

void Leadership::follow(const raft::Update& update) {
    // Without a state there is none to send; another one leads soon.
    if (!raft_.lacks_state()) {
        for (const raft::SnapshotNeed& need : update.snapshots_needed) snapshots.need(need);
    }
    if (update.round_started != 0) rounds_[update.round_started] = loop_.now();
    if (update.quorum_round == 0) {
        quorum_contact_ = -1;
        return;
    }
    const auto found = rounds_.find(update.quorum_round);
    if (found == rounds_.end()) return;  // noted before
    quorum_contact_ = found->second;
    rounds_.erase(rounds_.begin(), std::next(found));
}

void Leadership::tick() {
    constexpr Nanos kLagAllowed = 3 * kSecond;
    if (loop_.now() - sampled_at_ < kLagAllowed) return;
    sampled_at_ = loop_.now();
    due_ = std::exchange(due_next_, raft_.state().applied());
}

void Leadership::flush() {
    if (!links_.flush(&ask_first_) || later_.running()) return;
    held_back_ = raft_.status().last;
    later_.start(kAskLater, [this] {
        if (raft_.state().applied() < held_back_) ask_all();
        links_.flush();
    });
}

void Leadership::ask_all() {
    ask_first_.choose(group_.membership().voters().size() / 2, raft_.status().last);
}

void Leadership::answered(NodeId node, LogIndex index) {
    if (group_.membership().is_voter(node)) ask_first_.answered(node, index);
}

void Leadership::unreachable(NodeId node) {
    if (ask_first_.is_chosen(node)) ask_all();
}

}  // namespace lumeofs::consensus
