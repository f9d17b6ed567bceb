// SPDX-License-Identifier: Apache-2.0
// RequestStats: how many requests of each kind a program has answered, how long they took, where
// that time went, and the last slow ones. A request carries its Trace from begin() to end().
// single-thread: the loop.
#pragma once

#include <deque>
#include <functional>
#include <map>
#include <string_view>

#include "common/base/histogram.h"
#include "common/base/ids.h"
#include "common/env/loop.h"

namespace lumeofs {

struct TimeParts {
    Nanos queue = 0;   // waiting and working in this program
    Nanos recall = 0;  // waiting for clients that had to give something back
    Nanos disk = 0;    // the disks of this program
    Nanos peers = 0;   // other nodes and their disks
};

struct Trace {
    std::string_view operation;  // a literal
    SessionId session;
    InodeId ino;
    Nanos began = 0;
    Nanos marked = 0;       // `parts` has the time up to here
    Nanos disk_marked = 0;  // the time of the disks then
    TimeParts parts = {};
};

class RequestStats {
public:
    struct Operation {
        Timings times;
        uint64_t errors = 0;
        uint64_t bytes = 0;
        TimeParts parts;
    };
    struct Slow {
        uint64_t number = 0;
        Nanos wall = 0;  // of its end
        Trace trace;
    };

    // `disk_time`: all the time that this program has waited for its disks so far.
    explicit RequestStats(const Loop& loop, std::function<Nanos()> disk_time = {})
        : loop_(loop), disk_time_(std::move(disk_time)) {}

    Trace begin(std::string_view operation, SessionId session = {}, InodeId ino = {}) const;
    // The time since the last mark went into `part`, except for what the disks took of it.
    void mark(Trace& trace, Nanos TimeParts::*part) const;
    void end(Trace trace, Nanos TimeParts::*part, bool good, uint64_t bytes = 0);

    const std::map<std::string_view, Operation>& operations() const { return operations_; }
    const Loop& loop() const { return loop_; }
    const std::deque<Slow>& slow() const { return slow_; }  // the newest first
    Histogram lately() const;                               // of all kinds

private:
    static constexpr size_t kSlowKept = 100;

    const Loop& loop_;
    const std::function<Nanos()> disk_time_;
    std::map<std::string_view, Operation> operations_;
    std::deque<Slow> slow_;
    uint64_t ended_ = 0;
};

}  // namespace lumeofs
