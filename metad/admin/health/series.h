// SPDX-License-Identifier: Apache-2.0
// Series: the load of the last hour in steps of 10 s, for the plots of the dashboard.
//
// The leader measures, and followers copy its points. So the hour before a leader's death is still
// there after it, also while nobody leads. It is in memory only.
// Invariant: the points ascend in time. After a clock was set back, newer points replace those
// that seem to lie in the future.
// Plain values; thread-compatible.
#pragma once

#include <deque>

#include "common/admin/json.h"
#include "common/base/histogram.h"

namespace lumeofs::metad {

class Series {
public:
    static constexpr Nanos kStep = 10 * kSecond;
    static constexpr size_t kPointsKept = 360;

    struct Reading {
        Nanos now = 0, wall = 0;
        Histogram requests;                        // all since the start
        double read_mbps = 0, write_mbps = 0;      // of all disks of the chunkds
        std::map<std::string, Json> servers = {};  // their answers to GET /status, by name
    };
    // In each beat of a leader. A point is made when a step is over.
    void measure(const Reading& reading);
    void stop_measuring() { begun_.reset(); }
    void add(const Json& point);

    uint64_t newest_ms() const { return points_.empty() ? 0 : points_.back()["clock_ms"].number(); }
    // The newest point is always among them: by it a follower learns of a clock that was set back.
    std::vector<Json> after(uint64_t clock_ms) const;
    // The same without the figures of single servers, or with only those of the named one.
    std::vector<Json> of_cluster(uint64_t clock_ms) const;
    std::vector<Json> of_server(const std::string& name, uint64_t clock_ms) const;

private:
    std::optional<Reading> begun_;  // the step that runs
    std::deque<Json> points_;
};

}  // namespace lumeofs::metad
