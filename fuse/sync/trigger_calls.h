// SPDX-License-Identifier: Apache-2.0
// TriggerCalls: the system calls that arm a trigger (README.md), and their descriptors.
// Each method returns 0 or an errno. single-thread: the trigger's thread.
#pragma once

#include <sys/types.h>

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <thread>

#include "fuse/kernel/owned_fd.h"

namespace lumeofs::fusefs {

inline constexpr int kTriggerPages = 2;  // the write adds one

// One attempt to arm a trigger, as far as the loop and the threads share it.
struct Arming {
    uint64_t node = 0;
    std::string mount_point;
    dev_t device = 0;
    bool is_new_mount = false;
    const char* step = "";   // that has failed; the thread's until its job has ended
    bool is_raised = false;  // the size, when begin() has ended
    std::atomic<pid_t> thread = 0, writer = 0;
    std::atomic<bool> has_write = false;   // the loop holds it
    std::atomic<bool> has_reread = false;  // the loop holds the second READ of page 0
    std::atomic<bool> is_over = false;     // the write has returned, or the loop has given up
};

class TriggerCalls {
public:
    ~TriggerCalls() { close_all(); }

    // It ends while the loop holds the READs of pages 0 and 1.
    int begin(const std::shared_ptr<Arming>& arming);
    int lower_size(Arming& arming);
    int finish(Arming& arming);  // after the loop's answers; 0: the inode is dirty
    int close(uint64_t node);
    int leave();  // releases the mount, which each open trigger still holds
    int close_all();

private:
    int enter(Arming& arming);
    void end_write();

    OwnedFd root_;
    std::map<uint64_t, OwnedFd> triggers_;
    OwnedFd written_;
    std::thread writer_;
};

}  // namespace lumeofs::fusefs
