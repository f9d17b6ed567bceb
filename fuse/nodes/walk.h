// SPDX-License-Identifier: Apache-2.0
// Walk: a thread of ours goes along a path, so that the kernel moves the directories on it there.
//
// On a mount that is busy the kernel may never find the locks for that free (second_tries.h). A
// rename waits for them. So the thread then *replays* the rename that another mount has made. The
// handlers let the kernel find the directory in its old parent and nothing at the new place, and
// they say that the rename is done. The cluster hears nothing of it.
//
// run() has a thread of its own. The rest is for the loop, while it answers that thread.
#pragma once

#include <sys/types.h>

#include <atomic>
#include <mutex>
#include <optional>
#include <string>

#include "fuse/nodes/known_nodes.h"

namespace lumeofs::fusefs {

class Walk {
public:
    // The thread may outlive a crash. A successor knows it by this name, and refuses its rename.
    static constexpr char kThreadName[] = "lumeofs-walk";

    // A directory that the thread was told of.
    struct Step {
        InodeId directory;
        Place place;
        uint64_t parent_number = 0;  // as the kernel knows it
        // If it may be elsewhere. From the root of the mount, as far as we know the kernel's names.
        std::string old_path;
        std::string parent_path;
        uint64_t old_parent_number = 0;
        uint32_t generation = 0, parent_generation = 0;
    };

    // 0, or an errno. ESTALE: the kernel would not move one. ENODEV: our mount is not there.
    int run(const std::string& mount_point, dev_t device, const std::string& path);

    bool is_made_by(pid_t thread) const { return thread != 0 && thread == thread_; }
    // The two look-ups of a replay.
    bool is_old_name(const Place& place) const;
    bool needs_room_for(InodeId directory) const;
    // Where the handlers have let it find the directory, until they have said that it is renamed.
    void finds_old_name(std::optional<Place> place);
    const std::optional<Place>& old_name() const { return old_name_; }
    bool has_found_old_name() const { return found_old_name_; }
    Step last_step() const;
    void take_step(Step step);

private:
    int go(const std::string& mount_point, dev_t device, const std::string& path);
    void replay(int root, const Step& step);

    std::atomic<pid_t> thread_ = 0;
    std::atomic<bool> replays_ = false;
    std::atomic<bool> found_old_name_ = false;  // in this replay
    std::optional<Place> old_name_;             // the loop's
    mutable std::mutex mutex_;                  // guards last_
    Step last_;
};

}  // namespace lumeofs::fusefs
