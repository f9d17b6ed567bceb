// SPDX-License-Identifier: Apache-2.0
// AwaitedMoves: delays the news that another mount has moved a directory until the rename is
// replayed. Once the kernel has followed the directory, V3 forbids that replay.
// single-thread: the loop.
#pragma once

#include <deque>
#include <functional>
#include <map>

#include "client/base/types.h"
#include "common/env/own_loop.h"

namespace lumeofs::fusefs {

class AwaitedMoves {
public:
    static constexpr Nanos kMoverWaits = 250 * kMillisecond;  // the leader allows twice that [64]
    static constexpr Nanos kPatience = 2 * kSecond;

    AwaitedMoves(Loop& loop, std::function<void(client::DirectoryNews)> follow)
        : loop_(loop), follow_(std::move(follow)) {}

    void await(client::DirectoryNews news);
    void replayed(InodeId directory);
    void release_all();
    void end() { loop_.forget_tasks(); }

private:
    void release(uint64_t number);

    OwnLoop loop_;
    const std::function<void(client::DirectoryNews)> follow_;
    std::map<uint64_t, client::DirectoryNews> waiting_;
    uint64_t last_number_ = 0;
    std::deque<InodeId> early_;  // replayed before their news
};

}  // namespace lumeofs::fusefs
