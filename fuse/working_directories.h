// SPDX-License-Identifier: Apache-2.0
// WorkingDirectories: keeps getcwd(2) true when another mount renames or removes a directory.
//
// The kernel answers getcwd from the names that it has, and asks nobody. It moves a directory when
// it finds it under another name. So in each round the names above each working directory are
// looked up, mostly in the name cache. The kernel is led along the new path of one that has moved,
// and told to forget one that is gone.
//
// The leader tells of such a directory before the other mount gets its answer [64]. A round for
// those who stand in it begins then. News may be lost, so a whole round comes each second as well,
// unless nobody uses the mount. A round does one thing at a time, and each makes the pause before
// the next whole one longer, up to a bound. So no user keeps the leader busy by standing somewhere.
// single-thread: the loop, but for the destructor. /proc is read and paths are walked beside it.
#pragma once

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "common/env/own_loop.h"
#include "common/env/side_threads.h"
#include "fuse/known_nodes.h"

namespace lumeofs::fusefs {

class Session;

class WorkingDirectories {
public:
    // The destructor requires: end() was called, and the kernel waits for no answer any more.
    WorkingDirectories(RealLoop& loop, Session& session, dev_t device, std::string mount_point);

    // A thread has asked something: it may have come in.
    void used_by(pid_t thread);
    // As ClientOptions::follow.
    void follow(InodeId directory, bool removed, Task followed);
    void end();

private:
    void go_on();
    void forget_name(InodeId directory, const Task& then);
    void begin_round();
    bool has_moved(InodeId directory) const;
    void end_round();
    void next_directory();
    void check_name(InodeId at);
    void find(InodeId moved);
    void lead_kernel_to(InodeId moved, const std::string& path);
    template <typename F>
    auto unless_ended(F callback);

    OwnLoop loop_;
    Session& session_;
    const dev_t device_;
    const std::string mount_point_;
    int rounds_due_ = 0;
    bool pause_over_ = true;
    bool busy_ = false;
    std::multimap<InodeId, Task> moved_;  // news, and who waits for it
    std::set<pid_t> callers_;             // lately, or they stand here
    std::shared_ptr<char> running_ = std::make_shared<char>();
    SideThreads threads_;
    std::unique_ptr<SideJob> job_;

    // The round
    bool whole_ = false;
    std::multimap<InodeId, Task> following_;  // of `moved_`
    std::vector<InodeId> left_;
    InodeId directory_;              // the working directory whose turn it is
    std::set<InodeId> checked_;      // their names
    std::set<InodeId> not_reached_;  // by their last walk
    Nanos pause_for_processes_ = 0;
    Nanos pause_for_names_ = 0;
};

}  // namespace lumeofs::fusefs
