// SPDX-License-Identifier: Apache-2.0
// Line: both sites, for a thread that does one thing at a time and waits for it.
//
// A client waits for ever, and the mirror must not: the roles may change meanwhile. When nothing
// is answered for too long, both sites start anew. No callback outlives the call that waits for it.
// Blocking; single-thread: main. The sites live on the loop.
#pragma once

#include "mirror/site.h"

namespace lumeofs::mirror {

inline std::string words_of(const Status& status) {
    return status.text().empty() ? errc_text(status.code()) : std::string(status.text());
}

class Line {
public:
    struct Job {
        uint64_t bytes = 0;  // that it has on the line
        std::function<void(StatusDone)> start;
    };

    // Runs `start` on the loop, and returns when that has called its argument. In a simulation the
    // world turns meanwhile.
    using Await = std::function<void(const std::function<void(Task done)>& start)>;

    Line(Loop& loop_in, Await await, Site& home_in, Site& away_in)
        : loop(loop_in), home(home_in), away(away_in), await_(std::move(await)) {}

    Loop& loop;
    Site& home;
    Site& away;

    void on_loop(const Task& task);
    // Some at a time, in their order, until one fails.
    Status run(std::vector<Job> jobs);
    // `start` runs on the loop.
    template <typename T>
    Result<T> wait(const std::function<void(Done<T>)>& start) {
        Result<T> result = Errc::io;
        LFS_TRY(run({{0, [&](const StatusDone& done) {
                          start([&result, done](Result<T> answer) {
                              result = std::move(answer);
                              done(Status());
                          });
                      }}}));
        return result;
    }
    // A method of Vfs, as root; its callback is left out. With T void the answer is a Status.
    template <typename T = void, typename Method, typename... Args>
    auto call(Site& site, Method method, Args... args) {
        const auto start = [&](auto done) {
            (site.vfs().*method)(client::Caller(), args..., done);
        };
        if constexpr (std::is_void_v<T>) {
            return run({{0, start}});
        } else {
            return wait<T>(start);
        }
    }
    void close(Site& site, client::HandleId handle);

    // A lasting refusal ends the wait early.
    Status wait_until_up(Site& site, Nanos patience);
    void pause(Nanos time);
    // Errors name the site.
    Result<wire::MirrorViewT> view(Site& site);
    Result<wire::MirrorStateT> step(Site& site, const wire::MirrorOrderT& order);
    // Each page of the difference from `first` on, until `take` fails.
    Status walk(Site& site,
                wire::MirrorQuestionT first,
                const std::function<Status(wire::MirrorPageT&)>& take);

private:
    struct Running;
    const Await await_;
};

}  // namespace lumeofs::mirror
