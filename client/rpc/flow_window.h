// SPDX-License-Identifier: Apache-2.0
// Bounds the bytes in flight to or from one chunk server by its measured rate.
//
// The window holds what the server delivers in its shortest recent latency plus kQueueTime. That
// keeps link and disk busy, while the rest waits here, where it delays no other request and cannot
// time out. Chunks may lie on different disks, so they take turns: the one with the least in flight
// sends next, a few transfers in a row to save seeks. Users come before chunks: the one with the
// least in flight has the next turn, however many chunks the others use.
//
// A write on a busy disk waits for two group commits: the running one and its own. Each costs
// several seeks, so the caller can allow kQueueTime for both. Such writes also finish far out of
// order on different disks, without being blocked.
//
// A chunk may block on its own, for example on a silent replica. So when nothing completes for
// kStallTime, each waiting chunk may send one transfer: healthy chunks continue, and all others
// detect their failure in parallel. A transfer that is clearly overtaken stops counting, and holds
// up only its own chunk. single-thread: the loop.
#pragma once

#include <cstdint>
#include <functional>
#include <list>
#include <map>

#include "client/base/user_bytes.h"
#include "common/base/status.h"
#include "common/env/loop.h"

namespace lumeofs::client {

class FlowWindow {
public:
    static constexpr uint64_t kSmallBytes = 64 << 10;  // such transfers need no window
    static constexpr uint64_t kMinBytes = 2 << 20;
    static constexpr uint64_t kMaxBytes = kMaxQueuedBytesPerLink;
    static constexpr Nanos kQueueTime = 250 * kMillisecond;
    static constexpr Nanos kStallTime = kQueueTime;

    using Ticket = uint64_t;
    struct Transfer {
        uint64_t chunk = 0;
        uint64_t bytes = 0;
        // Sends it; finish() must follow from a later task. False: it is no longer needed.
        std::function<bool(Ticket)> start;
        std::function<void(const Status&)> fail;  // instead of start(); it must not reenter
        uint32_t user = 0;
    };

    explicit FlowWindow(Loop& loop) : loop_(loop), stall_timer_(loop) {}

    void submit(Transfer transfer);
    // After a timeout or a lost connection the chunk's waiting transfers fail too, so that they go
    // to another server together and not one window at a time.
    void finish(Ticket ticket, const Status& status, bool awaited_commits = false);
    bool is_full() const { return counted_bytes_ >= limit_; }
    void clear();

private:
    struct Flight {
        uint64_t chunk = 0;
        uint64_t bytes = 0;
        uint64_t delivered_before = 0;
        Nanos sent = 0;
        uint32_t user = 0;
        bool overtaken = false;
    };

    std::list<Transfer>::iterator next_to_start();
    void start_waiting(bool stalled = false);
    void measure(const Flight& flight, Nanos queue_time);

    Loop& loop_;
    std::list<Transfer> waiting_;
    std::map<Ticket, Flight> flights_;
    struct ChunkFlights {
        uint64_t bytes = 0;
        size_t overtaken = 0;
    };
    std::map<uint64_t, ChunkFlights> by_chunk_;  // of those that have any
    UserBytes by_user_;                          // in flight
    uint64_t turn_chunk_ = 0;
    uint64_t turn_bytes_ = 0;  // sent in its turn
    Ticket last_ticket_ = 0;
    uint64_t limit_ = kMinBytes;
    uint64_t counted_bytes_ = 0;  // of the flights that were not overtaken
    uint64_t delivered_ = 0;
    Nanos base_latency_ = 0;
    Nanos base_latency_at_ = 0;
    Timer stall_timer_;
};

}  // namespace lumeofs::client
