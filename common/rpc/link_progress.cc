// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/link_progress.h"

#include <algorithm>

namespace lumeofs {
namespace {

// The link's counters also include pings and the overhead of TLS.
constexpr uint64_t kNoiseBytes = 1024;

}  // namespace

void LinkProgress::add(Step step) {
    while (!steps_.empty() && steps_.back().after_call >= step.after_call) steps_.pop_back();
    steps_.push_back(step);
}

void LinkProgress::sent(uint64_t call, uint64_t bytes) {
    newest_sent_ = std::max(newest_sent_, call);
    sent_bytes_ += bytes;
}

void LinkProgress::answered(uint64_t call, uint64_t oldest_open, Nanos now) {
    add({call, now});
    while (steps_.size() > 1 && steps_[1].after_call < oldest_open) steps_.pop_front();
    newest_answered_ = std::max(newest_answered_, call);
    was_answered_ = true;
}

void LinkProgress::sample(uint64_t taken, uint64_t received, Nanos now) {
    const uint64_t drained = taken - std::min(taken, taken_);
    if (std::min(drained, backlog_) > kNoiseBytes)
        add({std::max(newest_answered_, newest_delivered_), now});
    if (!was_answered_ && received > received_ + kNoiseBytes) add({newest_answered_, now});

    if (drained >= backlog_) newest_delivered_ = newest_sampled_;
    backlog_ += sent_bytes_;
    backlog_ -= std::min(backlog_, drained);
    if (backlog_ == 0) newest_delivered_ = newest_sent_;
    newest_sampled_ = newest_sent_;
    taken_ = taken;
    received_ = received;
    sent_bytes_ = 0;
    was_answered_ = false;
}

Nanos LinkProgress::last_for(uint64_t call) const {
    const auto later = std::ranges::lower_bound(steps_, call, {}, &Step::after_call);
    return later == steps_.begin() ? 0 : std::prev(later)->time;
}

}  // namespace lumeofs
