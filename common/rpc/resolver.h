// SPDX-License-Identifier: Apache-2.0
// Resolver: host names for outgoing connections, without ever blocking the loop or another name.
//
// A lookup cannot be interrupted, and takes tens of seconds when DNS is silent. Each therefore has
// its own thread, and a name has at most one at a time. The last good answer is kept: it is used if
// a lookup fails or takes longer than kPatience.
//
// The loop's after() must be thread-safe, as that of RealLoop is. The destructor neither waits for
// lookups nor calls anybody back. single-thread: the loop.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <string>

#include "common/base/lifetime.h"
#include "common/env/host_lookup.h"
#include "common/env/loop.h"

namespace lumeofs {

class Resolver {
public:
    static constexpr Nanos kFresh = kSecond;  // no lookup begins sooner after the last one
    static constexpr Nanos kPatience = 100 * kMillisecond;

    using LookUp = std::function<Result<Hosts>(const std::string& name)>;
    using Done = std::function<void(Result<Hosts>)>;

    explicit Resolver(Loop& loop, LookUp look_up = look_up_host);
    ~Resolver();
    Resolver(const Resolver&) = delete;
    Resolver& operator=(const Resolver&) = delete;

    // `done` is called once, from a later task, and by the deadline. It may destroy this object.
    void resolve(const std::string& name, Nanos deadline, Done done);

private:
    struct Mailbox;
    struct Entry {
        Hosts addresses;  // the last good answer
        Status failure;   // of the last lookup
        bool is_running = false;
        Nanos began_at = 0;
        Nanos fresh_until = 0;
        std::map<uint64_t, Done> waiting;
    };

    void begin_lookup(const std::string& name, Entry& entry);
    void lookup_ended(const std::string& name, const Result<Hosts>& answer);
    void answer_after(Nanos delay, const std::string& name, uint64_t waiter);

    Loop& loop_;
    const LookUp look_up_;
    const std::shared_ptr<Mailbox> mailbox_;  // shared with the threads
    Lifetime lifetime_;
    std::map<std::string, Entry> entries_;
    uint64_t last_waiter_ = 0;
};

}  // namespace lumeofs
