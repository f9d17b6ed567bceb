// SPDX-License-Identifier: Apache-2.0
// ReplayCalls: the system calls of the replay thread, and the descriptors that it holds.
//
// Every call is relative to a held directory of our own mount, and takes one component. Directories
// are named by the kernel's numbers. Each method returns 0 or an errno, but only the script knows
// whether an event was raised. single-thread: the replay thread.
#pragma once

#include <sys/types.h>

#include <cstdint>
#include <map>
#include <string>

#include "fuse/kernel/owned_fd.h"

namespace lumeofs::fusefs {

class ReplayCalls {
public:
    struct Entry {
        uint64_t directory = 0;
        std::string name;
    };
    enum class Touch { modify, close, attributes };

    // --- under the ordinary identity: they only look up
    int enter_mount(const std::string& mount_point, dev_t device);
    int hold_by_path(uint64_t directory, const std::string& path);
    void leave_mount();
    void drop(uint64_t directory) { held_.erase(directory); }

    // --- replays
    int hold_by_handle(uint64_t directory, uint32_t generation);
    int hold_by_name(uint64_t directory, const Entry& entry);
    int make(const Entry& entry, bool is_directory);
    int remove(const Entry& entry, bool is_directory);
    int rename(const Entry& from, const Entry& to);
    // ESTALE unless the name leads to one of the two nodes: it could be a device.
    int touch(Touch how, const Entry& entry, uint64_t node, uint64_t phantom);
    // The same with Touch::close. The mount at the mount point is busy meanwhile (V8).
    int close_attached(const Entry& entry, uint32_t generation, uint64_t node, uint64_t phantom);
    int touch_directory(uint64_t directory);

private:
    int descriptor(uint64_t directory) const;  // -1 if it is not held
    int hold(uint64_t directory, OwnedFd opened);
    OwnedFd open_attached_root() const;

    std::string mount_point_;
    dev_t device_ = 0;
    std::map<uint64_t, OwnedFd> held_;
};

}  // namespace lumeofs::fusefs
