// SPDX-License-Identifier: Apache-2.0
// The time by which trash entries and snapshot locks expire. It does not follow a large forward
// step of the cluster's time, which may be a wrong clock, but runs 1/16 fast until it has caught
// up. Downtime of all metads looks the same, and so extends the retention. While it lags, a
// directive passes it on to the next leader. single-thread: the metad loop.
#pragma once

#include "metad/chunks/state/chunkds.h"

namespace lumeofs::metad {

class TrashClock {
public:
    explicit TrashClock(LeaderCore& leader);  // before this leader's first command

    void tick();
    Nanos now() const { return now_; }

private:
    Nanos start_of_oldest(Nanos cluster) const;

    LeaderCore& leader_;
    Nanos now_;
    Nanos ticked_at_;
    bool saving_ = false;
};

}  // namespace lumeofs::metad
