// SPDX-License-Identifier: Apache-2.0
// The time by which trash entries, change records and snapshot locks expire: the retention clock
// (metad/namespace/retention/retention_clock.h), whose steps this records also while nothing is
// proposed.
//
// Without Feature::clock_corrections, it does not follow a large forward step of the cluster's
// time, but runs 1/16 fast until it has caught up. While it lags, a directive passes it on to the
// next leader. single-thread: the metad loop.
#pragma once

#include "metad/chunks/state/chunkds.h"

namespace lumeofs::metad {

class TrashClock {
public:
    explicit TrashClock(LeaderCore& leader);  // before this leader's first command

    void tick();
    Nanos now() const;

private:
    void catch_up();
    void save(const RecordChange& change);
    Nanos start_of_oldest(Nanos cluster) const;

    LeaderCore& leader_;
    Nanos now_;
    Nanos ticked_at_;
    bool saving_ = false;
};

}  // namespace lumeofs::metad
