// SPDX-License-Identifier: Apache-2.0
// AwaitedMoves: delays the news that another mount has moved a directory until the rename is
// replayed. Once the kernel has followed the directory, V3 forbids that replay.
// single-thread: the loop.
#pragma once

#include <functional>
#include <map>
#include <set>

#include "client/base/types.h"
#include "common/env/own_loop.h"

namespace lumeofs::fusefs {

class AwaitedMoves {
public:
    // The mover waits twice as long for the kernel to follow [64].
    static constexpr Nanos kPatience = 250 * kMillisecond;

    AwaitedMoves(Loop& loop, std::function<void(client::DirectoryNews)> follow)
        : loop_(loop), follow_(std::move(follow)) {}

    void await(client::DirectoryNews news);
    void replayed(InodeId directory, bool has_moved);  // in the kernel
    void release_all();
    void end() { loop_.forget_tasks(); }

private:
    void release(uint64_t number);

    OwnLoop loop_;
    const std::function<void(client::DirectoryNews)> follow_;
    std::map<uint64_t, client::DirectoryNews> waiting_;
    uint64_t last_number_ = 0;
    std::set<InodeId> early_;  // moved just now, before their news
};

}  // namespace lumeofs::fusefs
