// SPDX-License-Identifier: Apache-2.0
// How often the leader polls, and when it considers another metad responsive. Pure.
#pragma once

#include "common/base/limits.h"
#include "metad/consensus/consensus.h"

namespace lumeofs::metad {

inline constexpr Nanos kLookAgain = 200 * kMillisecond;  // for a handler that waits

inline constexpr Nanos kSurveyEvery = 5 * kSecond;  // daemons are asked for their status

inline bool answers(const ConsensusStatus::Member& metad) {
    return !metad.came_back_empty && metad.silent_for <= kElectionTimeoutMax;
}

}  // namespace lumeofs::metad
