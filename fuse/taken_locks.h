// SPDX-License-Identifier: Apache-2.0
// TakenLocks: which locks of directories the kernel may hold.
//
// The kernel moves a directory when it hears of it in another parent. It needs the old parent's
// lock for that, and the one for renames between directories. If one is taken, the program gets
// ESTALE. A call takes its lock before we hear of it, so a lock counts as taken for a while after
// its use. Directories share counters: a lock may count as taken that is not. single-thread: the
// loop.
#pragma once

#include <algorithm>
#include <array>
#include <memory>

#include "common/base/ids.h"
#include "common/env/loop.h"

namespace lumeofs::fusefs {

class TakenLocks {
public:
    using Held = std::shared_ptr<void>;
    static constexpr InodeId kRenames{0};

    explicit TakenLocks(const Loop& loop) : loop_(loop) {}

    // By a program, which may do the like again.
    Held by_call(InodeId directory) { return take(directory, kSecond); }
    Held by_notification(InodeId directory) { return take(directory, 0); }
    bool hinder_move(InodeId old_parent) const {
        return is_taken(old_parent) || is_taken(kRenames);
    }

private:
    struct Counter {
        int holders = 0;
        Nanos until = 0;
    };
    static constexpr size_t kCounters = 1'024;
    static size_t index(InodeId ino) { return ino ? 1 + ino.value % (kCounters - 1) : 0; }

    Held take(InodeId directory, Nanos longer) {
        Counter& counter = counters_[index(directory)];
        ++counter.holders;
        return Held(&counter, [this, longer](Counter* held) {
            --held->holders;
            held->until = std::max(held->until, loop_.now() + longer);
        });
    }
    bool is_taken(InodeId directory) const {
        const Counter& counter = counters_[index(directory)];
        return counter.holders > 0 || loop_.now() < counter.until;
    }

    const Loop& loop_;
    std::array<Counter, kCounters> counters_;
};

}  // namespace lumeofs::fusefs
