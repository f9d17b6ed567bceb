// SPDX-License-Identifier: Apache-2.0
// Pipes: connections of others that lead through this program (detour.h).
//
// Frames are handed over as they are, both ways, in order or not at all: a pipe ends with either of
// its links. A sender waits for its receiver: with kMaxWaiting bytes to be sent nothing more is
// read from it, or with less where many share kMaxWaitingOfAll. While the far link moves, the asker
// is sent the answer to a ping, since he sees nothing of a large frame before all of it is here.
// single-thread: the loop.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "common/base/lifetime.h"
#include "common/env/loop.h"
#include "common/env/transport.h"

namespace lumeofs {

class Pipes {
public:
    static constexpr size_t kMaxPipes = 256;
    // To one address: it may stand still, and many ask at once.
    static constexpr size_t kMaxDials = 32;
    // One way. A frame that has begun is read to its end, so one frame more may wait.
    static constexpr uint64_t kMaxWaiting = uint64_t{1} << 20;
    static constexpr uint64_t kMaxWaitingOfAll = uint64_t{128} << 20;

    Pipes(Loop& loop, Transport& wires);
    ~Pipes();

    // Connects to the address in the name of `hello`, and answers the asker's request to be passed
    // on. With keys it connects in nobody's name (tunnel.h).
    void open(std::shared_ptr<Link> asker, const Hello& hello, const std::string& address);
    static void refuse(const std::shared_ptr<Link>& asker);
    size_t count() const { return pipes_.size(); }

private:
    struct Pipe {
        std::shared_ptr<Link> asker, target;
        uint64_t moved = 0;  // at the target
    };
    void join(std::shared_ptr<Link> asker, std::shared_ptr<Link> target);
    LinkEvents hand_over(uint64_t number,
                         const std::shared_ptr<Link>& from,
                         const std::shared_ptr<Link>& to);
    void read_later(std::weak_ptr<Link> from, std::weak_ptr<Link> to, std::shared_ptr<bool> paused);
    bool full(const Link& link) const;
    void end(uint64_t number);
    void tell_life();

    Loop& loop_;
    Transport& wires_;
    std::map<uint64_t, Pipe> pipes_;
    std::map<std::string, size_t> dials_;  // by address: under way
    size_t all_dials_ = 0;
    uint64_t last_pipe_ = 0;
    Timer timer_;
    Lifetime lifetime_;
};

}  // namespace lumeofs
