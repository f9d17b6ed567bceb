// SPDX-License-Identifier: Apache-2.0
// MovedDirectories: makes the kernel follow a directory that another mount has renamed or removed.
//
// The kernel has names of directories under no lease. getcwd(2) is answered from them, and mounts
// hang on them. It moves a directory, with all that, when it finds it under another name. So a
// thread of ours walks along the new path (walk.h). The kernel is told to forget the name of a
// directory that is gone, or that it would not move.
//
// The leader tells of such a directory before the other mount gets its answer [64].
// WorkingDirectories finds those of which no news has come.
// single-thread: the loop, but for the destructor. Paths are walked beside it.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "common/env/own_loop.h"
#include "common/env/side_threads.h"
#include "fuse/nodes/known_nodes.h"
#include "fuse/nodes/walk.h"

namespace lumeofs::fusefs {

class Session;

class MovedDirectories {
public:
    // The destructor requires: end() was called, and the kernel waits for no answer any more.
    MovedDirectories(RealLoop& loop, Session& session, dev_t device, std::string mount_point);

    void hear(client::DirectoryNews news);
    // `stale`: the kernel has not got it at its path, as it has none or a lock was taken.
    using Led = std::function<void(bool stale)>;
    // `paths` counts the tries.
    void lead_to(InodeId directory, const Led& done, int paths = 1);
    void forget_name(InodeId directory, const Task& done);
    // Many calls and much news may be about one directory. They share the next walk to it.
    void lead_soon(InodeId directory, Task then = nullptr, bool removed = false);
    // The call may hold a lock that the walk needs, so `then` comes after kPatience at the latest.
    static constexpr Nanos kPatience = 50 * kMillisecond;
    void wait_for(InodeId directory, Task then);
    Walk* walk_by(pid_t thread);  // null for a program's
    bool has_walks() const { return !walks_.empty(); }
    void end();

private:
    struct Walking {
        Walk walk;
        int error = 0;
        std::unique_ptr<SideJob> job;
    };

    struct Wanted {
        bool removed = false;
        bool queued = false;  // once more, if it is under way
        bool under_way = false;
        std::vector<Task> then;
    };

    void follow(client::DirectoryNews news);
    void lead_next();
    void walk_to(InodeId directory, const std::string& path, const Led& done, int paths);

    OwnLoop loop_;
    Session& session_;
    const dev_t device_;
    const std::string mount_point_;
    bool ended_ = false;
    std::map<InodeId, Wanted> wanted_;
    std::deque<InodeId> queue_;  // wanted, and not under way
    int under_way_ = 0;
    size_t waiting_ = 0;  // in all `then`
    uint64_t last_held_ = 0;
    std::map<uint64_t, Task> held_;  // calls of programs
    SideThreads threads_;
    uint64_t last_walk_ = 0;
    std::map<uint64_t, Walking> walks_;
};

}  // namespace lumeofs::fusefs
