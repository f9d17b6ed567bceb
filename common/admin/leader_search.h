// SPDX-License-Identifier: Apache-2.0
// Finds the metadata leader by asking all known metads, and those that they name.
//
// Each address is asked at its own pace, so a silent metad does not delay the news of an election.
// single-thread: the loop.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "common/admin/api.h"
#include "common/env/loop.h"

namespace lumeofs {

inline constexpr Nanos kAskForLeaderAgain = 100 * kMillisecond;

struct LeaderSearchResult {
    std::string address;  // empty: no leader was found
    Json leader;          // its answer
    std::string reasons;  // otherwise the last answer of each address
    bool metad_answered = false;
    std::optional<ApiAnswer> refusal = {};  // of the caller's key
};

struct LeaderSearch {
    // Sends GET /raft/leader. Must call back exactly once, and not from inside the call.
    std::function<void(const std::string& address, ApiDone)> ask;
    std::vector<std::string> metads;
    // Asked as well once an address is unreachable: it may be a virtual one that is moving.
    std::vector<std::string> former_members;
    Nanos deadline = 0;
};

// Requires: at least one metad. Every address gets one chance to answer. The search continues
// until the deadline only if some metad has answered.
void find_leader(Loop& loop, LeaderSearch search, std::function<void(LeaderSearchResult)> done);

}  // namespace lumeofs
