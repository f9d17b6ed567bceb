// SPDX-License-Identifier: Apache-2.0
// Connection: a client with its own loop, and a thread that starts it, runs the program's callbacks
// and takes it apart.
//
// The loop never runs on a thread of the program, and no callback of the program runs on the loop.
// So leases are given back whatever the program does, and a callback may wait for another call.
// All threads descend from the connection's, and inherit its mask of signals.
//
// Each call that was accepted is answered once, and before the disconnect is.
// Thread-safe.
#pragma once

#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>

#include "sdk/call.h"
#include "sdk/settings.h"

namespace lumeofs::sdk {

struct Reply {
    std::function<void(const Outcome&)> tell;
    bool is_callback = false;  // else it only wakes a thread, and may run on the loop
};

class Connection {
public:
    using Connected = std::function<void(Result<std::shared_ptr<Connection>>)>;

    // After an error `connected` is not called. Else it is, on the connection's thread.
    static Status open(Settings settings, Connected connected);
    // Both are false once a disconnect was accepted.
    bool begin(Work work, Reply reply);
    bool disconnect(Reply reply);

private:
    class Client;
    struct Start;

    static void* live(void* start);
    Status run_callbacks();
    void deliver(const Reply& reply, const Outcome& outcome);

    std::mutex mutex_;  // guards all
    std::condition_variable changed_;
    Client* client_ = nullptr;  // while calls are accepted
    std::deque<Task> callbacks_;
    Reply disconnected_;
    std::optional<Status> stopped_;
};

}  // namespace lumeofs::sdk
