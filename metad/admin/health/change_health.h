// SPDX-License-Identifier: Apache-2.0
// The health of the change log, and of the mounts that follow it.
// single-thread: the metad loop.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "metad/namespace/records/change_retention.h"

namespace lumeofs::metad {

struct Leader;
struct Problem;

struct ChangeFacts {
    struct Watcher {
        SessionId session;
        std::string name;  // "web1:/mnt", escaped
        wire::WatchReportT report;
    };

    record::ChangeRetention retention;
    // The age of the newest record that was dropped early, while it would still be kept.
    std::optional<Nanos> dropped_age;
    bool lacked_space = false;
    std::vector<Watcher> watchers;
    // Of a mirrored volume: for how long it has not been the secondary, whose updates are gaps.
    std::optional<Nanos> primary_for;
};

ChangeFacts gather_changes(Leader& leader);
void diagnose_changes(const ChangeFacts& facts, std::vector<Problem>& found);  // pure

}  // namespace lumeofs::metad
