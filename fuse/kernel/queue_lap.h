// SPDX-License-Identifier: Apache-2.0
// Detects that all earlier requests have been read, although programs keep the queue filled.
//
// The kernel's queue is FIFO, and a thread has one synchronous request at a time. So its second
// request follows everything that was queued when its first was read. Any request that may be
// asynchronous restarts the lap: its reply can admit an older one from the background queue.
// single-thread: the loop.
#pragma once

#include <linux/fuse.h>

#include <cstdint>
#include <set>

namespace lumeofs::fusefs {

class QueueLap {
public:
    // Takes each request in the order of reading.
    bool ends_with(uint32_t opcode, uint32_t thread) {
        if (!is_synchronous(opcode)) {
            threads_.clear();
            return false;
        }
        return thread != 0 && !threads_.insert(thread).second;  // 0: another PID namespace
    }

private:
    static bool is_synchronous(uint32_t opcode) {
        return opcode == FUSE_GETATTR || opcode == FUSE_LOOKUP || opcode == FUSE_GETXATTR ||
               opcode == FUSE_STATFS || opcode == FUSE_LSEEK || opcode == FUSE_GETLK;
    }

    std::set<uint32_t> threads_;
};

}  // namespace lumeofs::fusefs
