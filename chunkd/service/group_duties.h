// SPDX-License-Identifier: Apache-2.0
// GroupDuties: what this chunkd and the leader of one group of metads owe each other, from one
// start of ours to the next: fences, removals, orders.
//
// A FENCE is acknowledged when no new write of the session can be admitted here any more. Those
// that have a name already may still be undecided, for as long as a member is away; metad does not
// wait for them, or two stopped chunkds would stop everybody who waits for the fence. That is safe:
//   - What has a name lies below all that is named later: whoever gets the lease after the
//     fence writes above it, at this primary or at a later one, which settles before it names
//     anything [9, 10].
//   - A write without a name (it waits, is repeated, or comes late through another member) is
//     planned again before it gets one, and the fence is the first that is looked at [9].
//   - Where the session was growing a file, metad cuts the tail by an epoch with its mark before
//     the next grant: the cut comes after the name in every copy's order, and what is sent under
//     the epoch before is refused [7].
//   - A range in doubt reads as before the write until it is decided, as in any other write of
//     somebody who had no answer yet [41].
// Only that a reader may keep those old bytes, under its lease, while the write is decided:
// so the answer is given kFencePatience to become the decision too. That is all it takes
// where no member is away.
//
// A REMOVAL is acknowledged when the configuration without us is durable [3].
//
// ORDERS are numbered by a leader, and die with its term. Chunks are removed only by an order of
// the highest term seen and only if our copy is not newer than the order, and go to the store's
// trash [19].
// single-thread: the chunkd loop.
#pragma once

#include <functional>
#include <map>
#include <set>

#include "chunkd/replication/driver.h"
#include "common/base/lifetime.h"
#include "common/env/loop.h"
#include "common/wire/messages.h"

namespace lumeofs::chunkd {

class GroupDuties {
public:
    // term: the highest that was seen in this group before our start.
    GroupDuties(Loop& loop,
                replication::Driver& driver,
                uint64_t term,
                std::function<void()> beat_soon);

    void fill_heartbeat(wire::HeartbeatT* beat);
    // True if another leader has answered than before.
    bool on_beat(const wire::HeartbeatReplyT& reply);
    void on_beat_lost();
    void on_write_decided() { acknowledge_fence(); }
    // Orders that are carried out are not told any more.
    std::set<std::pair<uint64_t, uint64_t>> adopting_;  // removals that wait for the disk
    std::vector<std::pair<uint64_t, uint64_t>> heard_;  // in the last reply, for stalled disks
    void stop() { lifetime_.end(); }

    uint64_t term() const { return term_; }

private:
    bool follow(uint64_t term);
    void take_removals(const wire::HeartbeatReplyT& reply);
    void take_fences(const wire::HeartbeatReplyT& reply);
    void acknowledge_fence();
    void adopt_removal(const wire::ChunkGrantT& grant);
    void obey(const wire::OrderT& order, uint64_t term);
    void order_done(uint64_t number);
    void log_failure(wire::OrderKind kind, uint64_t chunk, const Status& why);
    void obey_once(const wire::OrderT& order, const replication::StatusDone& done);

    Loop& loop_;
    replication::Driver& driver_;
    std::function<void()> beat_soon_;
    uint64_t term_;
    uint64_t fence_wanted_ = 0;
    uint64_t fence_acked_ = 0;
    Nanos fence_heard_at_ = 0;  // of the oldest that is not acknowledged
    // Newest epoch by chunk.
    std::map<uint64_t, uint64_t> removals_;       // to acknowledge
    std::map<uint64_t, uint64_t> removals_sent_;  // in the heartbeat under way
    std::set<uint64_t> orders_done_;
    std::set<uint64_t> orders_sent_;
    std::set<uint64_t> orders_open_;                   // being carried out
    std::map<uint64_t, wire::OrderOutcome> outcomes_;  // of those that are done, by number
    std::map<std::pair<wire::OrderKind, Errc>, Nanos> logged_at_;
    Lifetime lifetime_;
};

}  // namespace lumeofs::chunkd
