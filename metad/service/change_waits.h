// SPDX-License-Identifier: Apache-2.0
// ChangeWaits: readers that wait for the change log to grow. They are woken together, and at most
// once per kInterval, so that a busy volume gives them batches of records.
// single-thread: the metad loop.
#pragma once

#include <map>

#include "metad/leader/core.h"

namespace lumeofs::metad {

class ChangeWaits {
public:
    static constexpr Nanos kInterval = 10 * kMillisecond;
    static constexpr Nanos kWaitMax = kRpcTimeout / 2;

    explicit ChangeWaits(LeaderCore& leader)
        : leader_(leader), wake_timer_(leader.loop), deadline_timer_(leader.loop) {}

    // `then` is called once: when the log has changed, or at `deadline`.
    void wait(Nanos deadline, Task then);
    bool is_full() const;
    void check();  // after a command that may have changed the log

private:
    void end_overdue();

    LeaderCore& leader_;
    std::multimap<Nanos, Task> waiting_;
    uint64_t seen_ = 0;  // the log's last number when the first of them began to wait
    Nanos quiet_until_ = 0;
    Timer wake_timer_;
    Timer deadline_timer_;
};

}  // namespace lumeofs::metad
