// SPDX-License-Identifier: Apache-2.0
#include "metad/sessions/session_recovery.h"

#include <algorithm>
#include <utility>

#include "common/base/log.h"
#include "common/base/planted_bug.h"

namespace lumeofs::metad {

void SessionRecovery::when_done(std::function<void()> go) {
    if (!recovering_) {
        go();
    } else {
        waiting_.push_back(std::move(go));
    }
}

void SessionRecovery::check() {
    if (!recovering_) return;
    uint64_t fence = 0;
    for (const auto& [id, session] : clients_.sessions) {
        if (session.known) continue;
        const auto row = leader_.state.session(id);
        const bool fenced = !row || row->state == SessionState::fenced;
        if (!fenced && session.lapse != Lapse::committed) return;
        if (row) fence = std::max(fence, row->fence_number);
    }
    if (planted_bug("chunkd.fence_waits_for_members") && !clients_.chunkds.fence_in_force(fence))
        return;
    recovering_ = false;
    strangers_fence_ = fence;
    watch_strangers();
    LFS_LOG(info,
            "leading term {}: {} sessions have attached or lapsed after {} ms",
            leader_.term.value,
            clients_.sessions.size(),
            (leader_.loop.now() - leader_.since) / kMillisecond);
    while (!waiting_.empty()) {
        auto go = std::move(waiting_.front());
        waiting_.pop_front();
        go();
    }
}

void SessionRecovery::watch_strangers() {
    if (recovering_) return;
    uint64_t lapsed = 0;
    for (const auto& [id, session] : clients_.sessions) {
        if (session.known || session.ending) continue;
        if (const auto row = leader_.state.session(id)) lapsed = std::max(lapsed, row->lapsed);
    }
    clients_.leases.expect_strangers(lapsed);
}

}  // namespace lumeofs::metad
