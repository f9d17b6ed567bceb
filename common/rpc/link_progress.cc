// SPDX-License-Identifier: Apache-2.0
#include "common/rpc/link_progress.h"

#include <algorithm>

namespace lumeofs {
namespace {

// The link's counters also include pings and the overhead of TLS.
constexpr uint64_t kNoiseBytes = 1024;
constexpr uint64_t kOverheadShare = 4;

}  // namespace

void LinkProgress::add(Step step) {
    while (!steps_.empty() && steps_.back().after_call >= step.after_call) steps_.pop_back();
    steps_.push_back(step);
}

void LinkProgress::answered(uint64_t call, uint64_t oldest_open, Nanos now) {
    add({call, now});
    while (steps_.size() > 1 && steps_[1].after_call < oldest_open) steps_.pop_front();
    newest_answered_ = std::max(newest_answered_, call);
    was_answered_ = true;
}

void LinkProgress::sample(uint64_t taken, uint64_t received, Nanos now) {
    const bool drains = taken > taken_ + sent_bytes_ + sent_bytes_ / kOverheadShare + kNoiseBytes;
    const bool arrives = !was_answered_ && received > received_ + kNoiseBytes;
    if (drains || arrives) add({newest_answered_, now});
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
