// SPDX-License-Identifier: Apache-2.0
// Office: the context of the handlers that run on the leader. It is valid for one leadership, so
// callbacks that use it go through Leader::guarded().
// single-thread: the metad loop.
#pragma once

#include "metad/admin/health/health_monitor.h"
#include "metad/admin/here.h"
#include "metad/jobs/leader_jobs.h"

namespace lumeofs::metad {

class ChangedDirectories;

struct Office {
    Here& here;
    const LeaderParts parts;
    LeaderJobs& jobs;
    HealthMonitor& health;
    Leader& leader = parts.leader;

    // The state that requests of one route share.
    Progress optimizing{"optimize"};
    // When a gateway last asked for a newer key, by its key's ID and generation.
    std::map<std::pair<uint64_t, uint16_t>, Nanos> gateway_logins = {};
    bool is_rotating = false;   // the cluster key
    bool is_enrolling = false;  // one daemon at a time, so that each gets a number of its own
    bool is_creating_key = false;
    NodeId newest_metad = {};                         // that was enrolled; it may be no member yet
    std::map<uint64_t, uint32_t> jobs_recorded = {};  // in this hour, by key
    Nanos jobs_counted_since = 0;
    // Of the latest snapshot diffs, by their two views.
    std::map<std::pair<uint64_t, uint64_t>, std::shared_ptr<ChangedDirectories>> diff_scans = {};
};

// A callback for Leader::propose(): continues with `then`, or answers the request with the error.
inline std::function<void(Status)> on_success(const ApiDone& done, Task then) {
    return [done, then = std::move(then)](const Status& status) {
        status.is_ok() ? then() : done(api_error(status));
    };
}

}  // namespace lumeofs::metad
