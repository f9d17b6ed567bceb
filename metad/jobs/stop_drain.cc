// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/stop_drain.h"

namespace lumeofs::metad {

void StopDrain::tick() {
    constexpr size_t kRecallsPerTick = 4'000;
    if (!leader_.is_stopped()) return;
    size_t begun = 0;
    for (const InodeId ino : leader_.leases.written()) {
        if (!recalled_.insert(ino).second) continue;
        const Task returned = leader_.guarded([this, ino] { recalled_.erase(ino); });
        leader_.leases.claim({}, ino, Claim::data, leader_.loop.now(), returned);
        if (++begun == kRecallsPerTick) break;
    }
}

}  // namespace lumeofs::metad
