// SPDX-License-Identifier: Apache-2.0
// Neighbours: the volumes of one metad keep step. They tick and beat in one task, so that their
// messages share frames (common/rpc/lanes.h), and write in one task, so that they share a sync.
// single-thread: the loop.
#pragma once

#include <map>

#include "common/env/own_loop.h"
#include "metad/consensus/shared_log.h"

namespace lumeofs::consensus {

class Neighbours {
public:
    // The parts of a turn, in their order. Each is done by all groups before the next begins.
    enum class Part { ask, write, sync, await, obey };
    struct Member {
        std::function<void(bool beat)> tick;
        std::function<void(Part)> work;
    };

    Neighbours(Loop& loop, std::unique_ptr<SharedLog> log, uint32_t heartbeat_ticks, Task send_now);

    SharedLog& log() { return *log_; }
    size_t size() const { return members_.size(); }
    void enter(uint32_t group, Member member) { members_[group] = std::move(member); }
    void leave(uint32_t group) { members_.erase(group); }
    // It has its turn at the end of this batch.
    void ask_for_turn(uint32_t group);

private:
    void tick();
    void turn();

    OwnLoop loop_;
    const std::unique_ptr<SharedLog> log_;
    const uint32_t heartbeat_ticks_;
    const Task send_now_;
    std::map<uint32_t, Member> members_;
    std::set<uint32_t> due_;
    std::set<uint32_t> deferred_;  // had their turn during a sync
    uint64_t ticks_ = 0;
    Timer ticker_{loop_};
};

}  // namespace lumeofs::consensus
