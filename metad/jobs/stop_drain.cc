// SPDX-License-Identifier: Apache-2.0
#include "metad/jobs/stop_drain.h"

#include "metad/namespace/records/write_fence.h"
#include "metad/sessions/stop_confirmations.h"

namespace lumeofs::metad {

void StopDrain::tick() {
    constexpr size_t kRecallsPerTick = 4'000;
    forget_ended_sessions();
    if (!leader_.is_stopped()) return;
    accept_stop_confirmations(leader_.clients);
    size_t begun = 0;
    for (const InodeId ino : leader_.clients.leases.written()) {
        if (!recalled_.insert(ino).second) continue;
        const Task returned = leader_.guarded([this, ino] { recalled_.erase(ino); });
        leader_.clients.leases.claim({}, ino, Claim::data, leader_.loop.now(), returned);
        if (++begun == kRecallsPerTick) break;
    }
}

void StopDrain::forget_ended_sessions() {
    constexpr size_t kSessionsCheckedPerTick = 100;
    const auto all = record::StopConfirmation::load_all(leader_.records());
    for (size_t i = 0; i < std::min(all.size(), kSessionsCheckedPerTick); ++i) {
        const record::StopConfirmation& one = all[next_checked_++ % all.size()];
        if (!leader_.state.session(one.session)) leader_.propose(one.erase());
    }
}

}  // namespace lumeofs::metad
