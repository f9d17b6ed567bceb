// SPDX-License-Identifier: Apache-2.0
// Activity: counts and logs a mount's operations while somebody keeps asking for them. Otherwise it
// holds no memory and no timer, and a request only tests is_on().
//
// No operation waits for it: a side thread names the processes, and a log that is read too slowly
// drops its oldest entries. single-thread: the loop.
#pragma once

#include <deque>

#include "common/base/result.h"
#include "common/env/side_work.h"
#include "fuse/serving/activity_counts.h"

namespace lumeofs::fusefs {

class Activity {
public:
    static constexpr Nanos kInterval = 2 * kSecond;
    static constexpr Nanos kIdleTimeout = 10 * kSecond;
    static constexpr size_t kLogEntriesMax = 4'096;
    static constexpr size_t kLogsPerUser = 4, kLogsMax = 16;  // root is exempt from the second

    Activity(Loop& loop, SideWork& side, ProcessFacts (*read)(pid_t) = process_facts)
        : loop_(loop), side_(side), read_(read) {}

    bool is_on() const { return timer_.running(); }
    void begin(Operation* op);
    void end(Operation op);
    void stop();

    // The last interval. Its length is 0 until one has passed.
    wire::ActivityT report(uint32_t viewer);

    struct LogPage {
        std::vector<Operation> operations = {};
        uint64_t dropped = 0;  // before them
        bool is_first = false;
    };
    // The first call with an `id` starts a log. Errc::busy: there are too many.
    Result<LogPage> read_log(uint64_t id, uint32_t viewer, size_t limit);
    void close_log(uint64_t id) { logs_.erase(id); }

private:
    using Process = std::shared_ptr<std::optional<ProcessFacts>>;
    struct Log {
        uint32_t viewer = 0;
        Nanos read_at = 0;
        uint64_t dropped = 0;
        std::deque<Operation> operations = {};
    };

    void start();
    void tick();
    void name_processes();

    Loop& loop_;
    SideWork& side_;
    ProcessFacts (*const read_)(pid_t);
    Timer timer_{loop_};
    ActivityCounts counts_, last_counts_;
    Nanos counts_since_ = 0, last_interval_ = 0, reported_at_ = 0;
    std::map<uint64_t, Log> logs_;
    // For one interval, since a thread may run another program, and its number is used again.
    std::map<std::pair<uint32_t, pid_t>, Process> processes_;
    std::vector<std::pair<pid_t, Process>> unnamed_;
    std::unique_ptr<SideJob> naming_;
};

}  // namespace lumeofs::fusefs
