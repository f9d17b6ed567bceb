// SPDX-License-Identifier: Apache-2.0
// Stragglers: connections whose request has not arrived whole. A limit on silence does not end one
// that sends a byte now and then, and it would keep its place for ever. thread-safe.
#pragma once

#include <sys/socket.h>

#include <map>
#include <mutex>

namespace lumeofs::http {

class Stragglers {
public:
    static constexpr unsigned kSeconds = 20;

    void await(int socket) {
        std::lock_guard lock(mutex_);
        waited_[socket] = {};
    }
    // The time until resume() is the server's, and does not count.
    void pause(int socket) { set_paused(socket, true); }
    void resume(int socket) { set_paused(socket, false); }
    // At the latest before it is closed.
    void forget(int socket) {
        std::lock_guard lock(mutex_);
        waited_.erase(socket);
    }
    void a_second_has_passed() {
        std::lock_guard lock(mutex_);
        for (auto& [socket, wait] : waited_) {
            if (!wait.is_paused && ++wait.seconds > kSeconds) shutdown(socket, SHUT_RDWR);
        }
    }

private:
    struct Wait {
        unsigned seconds = 0;
        bool is_paused = false;
    };
    void set_paused(int socket, bool is_paused) {
        std::lock_guard lock(mutex_);
        if (const auto found = waited_.find(socket); found != waited_.end())
            found->second.is_paused = is_paused;
    }

    std::mutex mutex_;
    std::map<int, Wait> waited_;
};

}  // namespace lumeofs::http
