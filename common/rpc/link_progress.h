// SPDX-License-Identifier: Apache-2.0
// Tells a call that waits in a moving queue from one that is stuck.
//
// A call makes progress when an earlier call on its link is answered. Until a later call overtakes
// it, it also makes progress while it is in a send backlog that drains, or while a large reply
// arrives. Pings, and the requests and replies of later calls, do not count.
// Calls are numbered in the order of sending. Pure; guarded by its owner.
#pragma once

#include <cstdint>
#include <deque>

#include "common/base/limits.h"

namespace lumeofs {

class LinkProgress {
public:
    static constexpr Nanos kSamplePeriod = 250 * kMillisecond;

    void sent(uint64_t call, uint64_t bytes);  // `call` is 0 for a push
    // `oldest_open`: the lowest call that was unanswered until now.
    void answered(uint64_t call, uint64_t oldest_open, Nanos now);
    // The link's counters, every kSamplePeriod while calls are open.
    void sample(uint64_t taken, uint64_t received, Nanos now);

    // When the call last made progress; 0 if it never did.
    Nanos last_for(uint64_t call) const;

private:
    struct Step {
        uint64_t after_call = 0;  // it counts for all later calls
        Nanos time = 0;
    };
    void add(Step step);

    std::deque<Step> steps_;  // ascending in both fields
    uint64_t newest_answered_ = 0;
    uint64_t newest_sent_ = 0;
    uint64_t newest_delivered_ = 0;  // that the other host is known to have taken
    uint64_t newest_sampled_ = 0;    // this and the next three: at the last sample
    uint64_t backlog_ = 0;
    uint64_t taken_ = 0;
    uint64_t received_ = 0;
    uint64_t sent_bytes_ = 0;  // since the last sample
    bool was_answered_ = false;
};

}  // namespace lumeofs
