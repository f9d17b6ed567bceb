// SPDX-License-Identifier: Apache-2.0
// Program: one that works in rounds on a client, and expects each call to succeed. Only a loss of
// its client excuses a failure; it then begins a new round. It dies with its client.
// single-thread: the simulation.
#pragma once

#include <fmt/format.h>

#include <string>

#include "tests/support/world/cluster.h"

namespace lumeofs::sim {

// The errors of earlier write-backs that calls have returned, however much later. They count only
// once a write-back of this mount has had a reason to fail.
uint64_t excused_late_errors(const Cluster& cluster, const client::ClientStatus& status);

class Program {
public:
    Program(Cluster& cluster, size_t client, Prng random);
    virtual ~Program() = default;

    void finish() { finishing_ = true; }
    const char* doing = "starting";  // null: it has ended

protected:
    virtual void round() = 0;
    virtual bool has_more_to_do() const { return false; }  // although it is to finish

    void begin();
    bool is_sound() const { return losses() == losses_; }  // since this round began
    void fail(const std::string& what);
    void soon(Nanos most, Task task);
    // For the answer to a call: `next` gets it if it is ok, or has the error `allowed`.
    template <typename Next>
    auto then(const char* what, Next next, Errc allowed = Errc::ok) {
        doing = what;
        return [=, this](const auto& result) {
            if (result.is_ok() || result.code() == allowed) return next(result);
            fail(fmt::format("{}: {}", what, Status(result.code()).to_string()));
        };
    }

    Cluster& cluster_;
    const size_t client_;
    Loop& loop_;
    client::Vfs& vfs_;
    Prng random_;
    std::string name_;  // for people
    bool finishing_ = false;

private:
    uint64_t losses() const;

    uint64_t losses_ = 0;
};

}  // namespace lumeofs::sim
