// SPDX-License-Identifier: Apache-2.0
// Series: a year of load and space for the dashboard, in four tiers of decreasing resolution.
//
// The leader measures a point every 10 s. When a step of a coarser tier is over, it summarizes that
// step's points from the tier below. It needs no other state, so a new leader or a restarted
// cluster continues a step. A summary has the time of its last point.
//
// A point's text has "\tNAME=FIGURE,FIGURE,…" for the cluster, whose name is empty, and for each
// server. An unknown figure is empty. The order of the figures is in series.cc; only append to it.
// single-thread: the metad loop.
#pragma once

#include <array>

#include "common/admin/json.h"
#include "common/base/histogram.h"
#include "metad/admin/history/journal.h"

namespace lumeofs::metad {

class Series {
public:
    static constexpr Nanos kStep = 10 * kSecond;
    static constexpr Nanos kLongestSpan = 366 * kDay;

    struct Tier {
        Tier(std::string_view name, Nanos each, Nanos length)
            : step(each), span(length), journal(name, static_cast<size_t>(length / each)) {}
        const Nanos step, span;
        Journal journal;
    };
    struct Reading {
        Nanos now = 0, wall = 0;
        Histogram requests;                        // all since the start
        std::map<std::string, Json> servers = {};  // their answers to GET /status, by name
        Json usage = {};                           // see health/capacity.h
    };

    // A leader measures whenever this is true.
    bool is_due(Nanos now) const { return !begun_ || now - begun_->now >= kStep - kBeat / 2; }
    void measure(const Reading& reading);
    void stop_measuring() { begun_.reset(); }

    // The points of the last `span` for one server, or for the cluster if `server` is empty.
    // Finer points fill the step that is not over yet.
    std::vector<Json> points(std::string_view server, Nanos span, Nanos now) const;

    std::array<Tier, 4>& tiers() { return tiers_; }

private:
    void add_whole_point(const Json& point, Nanos now);

    std::optional<Reading> begun_;  // the current step
    std::array<Tier, 4> tiers_{{{"hour", kStep, kHour},
                                {"day", 5 * kMinute, kDay},
                                {"month", kHour, 31 * kDay},
                                {"year", 12 * kHour, kLongestSpan}}};
};

}  // namespace lumeofs::metad
