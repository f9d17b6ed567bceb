// SPDX-License-Identifier: Apache-2.0
// WorkingDirectories: keeps getcwd(2) true when the news of a moved directory has not come, or the
// kernel could not follow it (moved_directories.h).
//
// In each round the names above each working directory are looked up, mostly in the name cache.
// The kernel is led to one that has moved. A mount that nobody uses has no rounds.
//
// A round does one thing at a time, and each makes the pause after it longer, up to a bound.
// So no user keeps the leader busy by standing somewhere.
// single-thread: the loop, but for the destructor. /proc is read beside it.
#pragma once

#include <memory>
#include <set>
#include <vector>

#include "common/base/lifetime.h"
#include "common/env/own_loop.h"
#include "common/env/side_threads.h"
#include "fuse/nodes/known_nodes.h"

namespace lumeofs::fusefs {

class Session;

class WorkingDirectories {
public:
    // The destructor requires: end() was called, and the kernel waits for no answer any more.
    WorkingDirectories(RealLoop& loop, Session& session, dev_t device);

    // A thread has asked something: it may have come in.
    void used_by(pid_t thread);
    void end();

private:
    void begin_round();
    void next_directory();
    void check_name(InodeId at);
    void find(InodeId moved);
    void give_up();

    OwnLoop loop_;
    Session& session_;
    const dev_t device_;
    int rounds_due_ = 0;
    std::set<pid_t> callers_;  // lately, or they stand here
    Lifetime running_;
    SideThreads threads_;
    std::unique_ptr<SideJob> job_;

    // The round
    std::vector<InodeId> left_;
    InodeId directory_;             // the working directory whose turn it is
    std::set<InodeId> checked_;     // their names
    std::vector<InodeId> climbed_;  // from `directory_` upwards
    std::set<InodeId> stale_;       // the kernel has an old path of them
    Nanos pause_for_processes_ = 0;
    Nanos pause_for_names_ = 0;
};

}  // namespace lumeofs::fusefs
