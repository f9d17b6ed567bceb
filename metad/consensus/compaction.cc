// SPDX-License-Identifier: Apache-2.0
#include "metad/consensus/compaction.h"

#include <algorithm>
#include <utility>

namespace lumeofs::consensus {

Compaction::Compaction(DurableRaft& raft,
                       uint64_t bytes_max,
                       uint64_t bytes_kept,
                       std::function<void()> ready)
    : raft_(raft),
      bytes_max_(bytes_max),
      bytes_kept_(bytes_kept),
      ready_(std::move(ready)),
      long_at_bytes_(bytes_max) {}

void Compaction::start(bool everything, std::function<void()> then) {
    if (then) waiting_.push_back(std::move(then));
    if (running_) return;
    running_ = true;
    const uint64_t kept = everything ? 0 : bytes_kept_;
    raft_.state().checkpoint(lifetime_.guard([this, kept](const Result<LogIndex>& index) {
        running_ = false;
        if (!index) return raft_.fail(index.status().with_context("compacting the log"));
        done_ = Checkpoint{*index, kept};
        ready_();
    }));
}

void Compaction::start_if_long() {
    if (raft_.storage().log->live_bytes() >= long_at_bytes_) start(false);
}

void Compaction::cut(const SnapshotSenders* senders, std::optional<LogIndex> copied) {
    // A snapshot is about to replace the log. Unapplied entries do not delay the cut: under load,
    // there may always be some.
    if (!done_ || raft_.must_install()) return;
    const Checkpoint done = *std::exchange(done_, std::nullopt);
    LogStore& log = *raft_.storage().log;
    LogIndex end = end_of_cut(done, senders);
    if (copied && log.live_bytes() < 4 * bytes_max_) end = std::min(end, *copied);
    if (end > log.floor().index) {
        const Status status = log.cut(raft_.describe(end));
        if (!status.is_ok()) return raft_.fail(status.with_context("compacting the log"));
        raft_.step(raft::Compacted{end});
    }
    // The rest (a pinned snapshot, a laggard being filled) is cut a bit later.
    long_at_bytes_ = std::max(bytes_max_, log.live_bytes() + bytes_max_ / 8);
    for (const auto& then : std::exchange(waiting_, {})) then();
}

LogIndex Compaction::end_of_cut(const Checkpoint& done, const SnapshotSenders* senders) const {
    const LogStore& log = *raft_.storage().log;
    const LogIndex applied = raft_.state().applied();
    const raft::NodeStatus core = raft_.status();
    LogIndex end =
        std::min({done.index, applied, core.applied, log.index_before_tail(done.bytes_kept)});
    // The followers count, though not at any price.
    if (senders == nullptr || log.live_bytes() >= 4 * bytes_max_ + senders->extra_log_bytes())
        return end;
    end = std::min(end, senders->lowest_index());
    for (const raft::FollowerStatus& follower : core.followers) {
        const bool follows = (follower.recently_active || senders->catches_up(follower.id)) &&
                             !senders->sends_to(follower.id);
        if (follows) end = std::min(end, follower.match);
    }
    return end;
}

}  // namespace lumeofs::consensus
