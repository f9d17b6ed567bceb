// SPDX-License-Identifier: Apache-2.0
#include "metad/consensus/neighbours.h"

#include "metad/consensus/log_queue.h"

namespace lumeofs::consensus {

Neighbours::Neighbours(Loop& loop,
                       std::unique_ptr<SharedLog> log,
                       uint32_t heartbeat_ticks,
                       Task send_now)
    : loop_(loop),
      log_(std::move(log)),
      heartbeat_ticks_(heartbeat_ticks),
      send_now_(std::move(send_now)) {
    log_->start_queue(loop);
    ticker_.repeat(kRaftTick, [this] { tick(); });
}

// A member may leave from inside: so it is looked up anew, and called through a copy.
void Neighbours::tick() {
    const bool beat = ++ticks_ % heartbeat_ticks_ == 0;
    for (auto at = members_.begin(); at != members_.end();) {
        const auto [group, member] = *at;
        const LogScope scope(group);
        member.tick(beat);
        at = members_.upper_bound(group);
    }
}

void Neighbours::ask_for_turn(uint32_t group) {
    if (due_.empty()) loop_.at_end_of_batch([this] { turn(); });
    due_.insert(group);
}

void Neighbours::turn() {
    std::set<uint32_t> due = std::exchange(due_, {});
    // While one sync runs, the writes of all groups gather for the next.
    const bool is_syncing = log_->queue()->files.queue().is_writing();
    is_syncing ? deferred_.insert(due.begin(), due.end()) : due.merge(std::exchange(deferred_, {}));
    for (const Part part : {Part::ask, Part::write, Part::sync, Part::await, Part::obey}) {
        if (is_syncing && part != Part::ask && part != Part::obey) continue;
        for (const uint32_t group : due) {
            const auto found = members_.find(group);
            const LogScope scope(group);
            if (found != members_.end()) std::function(found->second.work)(part);
        }
        if (part == Part::ask) send_now_();  // the others write while we do
    }
}

}  // namespace lumeofs::consensus
