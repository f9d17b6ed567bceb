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
        waited_[socket] = 0;
    }
    // At the latest before it is closed.
    void forget(int socket) {
        std::lock_guard lock(mutex_);
        waited_.erase(socket);
    }
    void a_second_has_passed() {
        std::lock_guard lock(mutex_);
        for (auto& [socket, seconds] : waited_) {
            if (++seconds > kSeconds) shutdown(socket, SHUT_RDWR);
        }
    }

private:
    std::mutex mutex_;
    std::map<int, unsigned> waited_;
};

}  // namespace lumeofs::http
