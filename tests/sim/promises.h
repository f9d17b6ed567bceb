// SPDX-License-Identifier: Apache-2.0
// Promises to clients, watched from outside while everything goes wrong:
//  - its session ends only if it was silent for long: dead, standing still, or cut
//    off from the leader;
//  - names and attributes are answered whatever chunkds do: a client in touch with a ready leader
//    that stays one makes and removes a directory of its own, and never waits for long. Only
//    the removal may wait for the data of closed files (A4);
//  - data is read and written although one chunkd is away, if nothing else is wrong
//    (`one-chunkd-away`).
// single-thread: the simulation.
#pragma once

#include <memory>
#include <vector>

#include "common/base/lifetime.h"
#include "tests/support/world/cluster.h"

namespace lumeofs::sim {

class Promises {
public:
    explicit Promises(Cluster& cluster) : cluster_(cluster), watched_(cluster.clients()) {}
    void tick();
    // Since when each probe of that session was answered quickly; now, if it is not so.
    Nanos quick_since(SessionId session) const;

private:
    struct Watched {
        uint64_t start = 0;  // number of the start that this is about
        uint64_t sessions_lost = 0;
        Nanos out_since = 0;       // 0: in touch with the leader, and for long enough to say so
        Nanos in_since = 0;        // 0: out of touch
        Nanos may_end_until = 0;   // it was silent for long
        Nanos may_lose_until = 0;  // a leader was new and did not hear it: others took files
        Nanos chunkd_cut_since = 0, chunkd_cut_at = 0;  // first and last seen, without a long gap
        uint64_t session = 0;
        // The probe: a directory of its own in which it makes and removes another.
        InodeId home;
        bool there = false;
        bool asking = false;
        Nanos asked = 0;
        Nanos slow_at = 0;     // when one was last seen to take long
        Nanos excused_at = 0;  // when a removal was last seen behind unwritten data
        Lifetime lifetime;
    };
    void touch(Watched& watched, const Process& client, Nanos now);
    void note_chunkd_cuts(Watched& watched, const Process& client, Nanos now);
    void sessions(Watched& watched, const Process& client, Nanos now);
    void probe(Watched& watched, Process& client, Nanos now);
    void ask(Watched& watched, Process& client);
    void data(const Process& client);

    Cluster& cluster_;
    std::vector<Watched> watched_;
    uint64_t leader_ = 0;  // its process; 0: nobody
    Nanos leads_since_ = 0;
};

}  // namespace lumeofs::sim
