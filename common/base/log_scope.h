// SPDX-License-Identifier: Apache-2.0
// LogScope: while it lives, the lines that this thread logs name a group of metads. Group 0 is not
// named. Thread-safe.
#pragma once

#include <cstdint>
#include <utility>

namespace lumeofs {

class LogScope {
public:
    explicit LogScope(uint32_t group) : before_(std::exchange(group_, group)) {}
    ~LogScope() { group_ = before_; }
    LogScope(const LogScope&) = delete;
    LogScope& operator=(const LogScope&) = delete;

    static uint32_t group() { return group_; }

private:
    static inline thread_local uint32_t group_ = 0;
    const uint32_t before_;
};

}  // namespace lumeofs
