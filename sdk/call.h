// SPDX-License-Identifier: Apache-2.0
// Call: one call of the library, on its way through the steps of the client.
//
// A call ends once: with its last step, with the first error, or with a disconnect.
// No step runs after the end, so the program may free its buffers then. Each step is a task of its
// own: an answer from memory does not deepen the stack, and none runs inside the client.
// single-thread: the loop.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "client/vfs.h"

namespace lumeofs::sdk {

using Outcome = Result<int64_t>;

struct OpenFile {
    client::HandleId handle = 0;
    InodeId ino;
    int flags = 0;
    size_t calls = 0;  // under way
    Task when_unused;  // its close, which waits for them
};
using OpenFiles = std::map<int64_t, std::shared_ptr<OpenFile>>;

// A number for a connection or a file. Thread-safe.
int64_t new_number();

class Call : public std::enable_shared_from_this<Call> {
public:
    Call(Loop& loop, client::Vfs& client, OpenFiles& open, client::Caller who)
        : vfs(client), files(open), caller(std::move(who)), loop_(loop) {}

    client::Vfs& vfs;
    OpenFiles& files;
    client::Caller caller;

    void at_end(std::function<void(const Outcome&)> hear) { at_end_.push_back(std::move(hear)); }
    void end(const Outcome& outcome) {
        is_over_ = true;
        for (const auto& hear : std::exchange(at_end_, {})) hear(outcome);
    }
    void end(const Status& status) { end(status.is_ok() ? Outcome(0) : Outcome(status)); }
    void end(Errc code) { end(Outcome(code)); }

    // Callbacks for the client. step() gives `next` the answer as it is. then() gives it the value,
    // and ends the call with an error. last() ends the call in any case.
    template <typename Next>
    auto step(Next next) {
        return [self = shared_from_this(), next](auto... answer) {
            self->loop_.post([=] {
                if (!self->is_over_) next(answer...);
            });
        };
    }
    template <typename Next>
    auto then(Next next) {
        return step(
            [this, next](const auto& answer) { answer ? next(*answer) : end(answer.status()); });
    }
    auto last() {
        return step([this](const auto& answer) { end(to_status(answer)); });
    }

private:
    Loop& loop_;
    bool is_over_ = false;
    std::vector<std::function<void(const Outcome&)>> at_end_;
};

using CallPtr = std::shared_ptr<Call>;
using Work = std::function<void(const CallPtr&)>;  // begins a call

}  // namespace lumeofs::sdk
