// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/moves/move_gate.h"

namespace lumeofs::store {

void MoveGate::release_changes(ChunkId chunk) {
    const auto held = held_.extract(chunk);
    if (held.empty()) return;
    for (Task& retry : held.mapped()) loop_.post(std::move(retry));
}

bool MoveGate::admits(const Access& access, const Task& retry) {
    const auto held = held_.find(access.chunk);
    if (held == held_.end()) return true;
    if (access.use != Access::Use::write && access.use != Access::Use::change) return true;
    held->second.push_back(retry);
    return false;
}

void MoveGate::release_acknowledgements(ChunkId chunk) {
    const auto deferred = deferred_.extract(chunk);
    if (deferred.empty()) return;
    for (const Task& acknowledge : deferred.mapped()) acknowledge();
}

Done MoveGate::acknowledgement(ChunkId chunk, Done done) {
    if (!done || !is_deferring(chunk)) return done;
    return [this, chunk, done = std::move(done)](const Status& status) {
        const auto deferred = deferred_.find(chunk);
        if (deferred == deferred_.end()) return done(status);
        deferred->second.emplace_back([done, status] { done(status); });
    };
}

}  // namespace lumeofs::store
