// SPDX-License-Identifier: Apache-2.0
// InspectionChoice: decides by measured latency whether to look up a caller's system call in the
// hope of saving a request. On a fast network, or if most callers need the request anyway, asking
// the leader at once is quicker. Both ways give a correct answer. single-thread: the loop.
#pragma once

#include <algorithm>

#include "common/base/limits.h"

namespace lumeofs::fusefs {

class InspectionChoice {
public:
    static constexpr uint32_t kTrialEvery = 32;  // of the slower way

    bool next_inspects() {
        const bool is_trial = ++choices_ % kTrialEvery == 0;
        return (inspecting_ <= asking_) != is_trial;
    }

    // `latency` includes the request, if the inspection did not save it.
    void record(bool inspected, Nanos latency) {
        Nanos& mean = inspected ? inspecting_ : asking_;
        // One stall must not decide for long.
        const bool restarts = mean == 0 || latency < mean / 4;
        mean = restarts ? latency : (3 * mean + std::min(latency, 2 * mean)) / 4;
    }

private:
    Nanos inspecting_ = 0;
    Nanos asking_ = 0;
    uint32_t choices_ = 0;
};

}  // namespace lumeofs::fusefs
