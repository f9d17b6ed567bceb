// SPDX-License-Identifier: Apache-2.0
// OpTracker: every operation that somebody waits for, so that each is answered exactly once, can be
// interrupted, times out with `soft`, and shows up in status().
//
// Abandoning an operation (signal, timeo, stop) means that nobody waits any more: what it has sent
// goes on in its slot, what it has not sent does not happen, and its late result goes to
// `abandoned` (to close a file that nobody got).
// Here, at the last step before the edge, internal codes become Errc::io with a line in the log.
// single-thread: the loop.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "client/base/types.h"
#include "common/env/request_stats.h"

namespace lumeofs::client {

// The code an application may see; internal ones become io.
Status to_posix(const Status& status, const char* operation);

class OpTracker {
public:
    struct Options {
        Nanos interrupt_patience = 0;
        Nanos soft_timeout = 0;                     // 0 = wait for ever
        std::function<bool(int32_t pid)> is_dying;  // see ClientOptions
    };
    struct Entry {
        OpId op = 0;
        const char* name = "";
        InodeId ino;
        int32_t pid = 0;
        Nanos started = 0;
        FatePtr fate;
        bool interrupted = false;
        Nanos spared_at = 0;  // a signal did not end it then
        std::function<void(Errc)> give_up;
    };

    OpTracker(Loop& loop, Options options)
        : loop_(loop), options_(options), timer_(loop), stats_(loop) {}

    OpId new_op() { return ++last_op_; }

    template <typename T>
    Done<T> track(Caller& caller,
                  const char* name,
                  InodeId ino,
                  Done<T> done,
                  std::function<void(T&)> abandoned = {}) {
        auto answer = std::make_shared<Done<T>>(std::move(done));
        auto fate = std::make_shared<Fate>();
        caller.fate = fate;
        auto finish = [answer, name, fate](Result<T> result) {
            Done<T> call = std::exchange(*answer, nullptr);
            fate->gone = true;
            if (!result.is_ok()) return call(to_posix(result.status(), name));
            call(std::move(result));
        };
        const uint64_t serial = add(caller, name, ino, [finish](Errc code) { finish(code); });
        return [this, serial, name, answer, finish, abandoned = std::move(abandoned)](
                   Result<T> result) {
            if (!*answer) {
                if (abandoned && result.is_ok()) abandoned(*result);
                return;
            }
            remove(serial, result.code(), result.is_ok() ? bytes_of(name, *result) : 0);
            finish(std::move(result));
        };
    }
    // The same for operations that answer with a status only.
    StatusDone track_status(Caller& caller, const char* name, InodeId ino, StatusDone done);

    // An operation that is answered from memory needs none of this, and is only counted.
    void count(const char* name, InodeId ino);

    void interrupt(OpId op);
    // Answers everything that runs with `code`.
    void give_up_all(Errc code);
    const std::map<uint64_t, Entry>& running() const { return running_; }
    const RequestStats& stats() const { return stats_; }

private:
    uint64_t add(const Caller& caller,
                 const char* name,
                 InodeId ino,
                 std::function<void(Errc)> give_up);
    void remove(uint64_t serial, Errc outcome, uint64_t bytes = 0);
    template <typename T>
    static uint64_t bytes_of(std::string_view name, const T& result) {
        if constexpr (std::is_same_v<T, ReadData>) return result.size;
        if constexpr (std::is_same_v<T, uint64_t>) return name == "write" ? result : 0;
        return 0;
    }
    void schedule();
    void expire();
    Nanos due(const Entry& entry) const;  // when to give it up; 0 = never
    bool timed_out(const Entry& entry) const;
    bool may_end(const Entry& entry) const;

    Loop& loop_;
    const Options options_;
    OpId last_op_ = 0;
    uint64_t last_serial_ = 0;
    std::map<uint64_t, Entry> running_;  // by start
    std::map<OpId, uint64_t> by_op_;
    Timer timer_;
    RequestStats stats_;
};

}  // namespace lumeofs::client
