// SPDX-License-Identifier: Apache-2.0
// WorkingDirectories: keeps getcwd(2) true when another mount renames or removes a directory.
//
// The kernel answers getcwd from the names that it has, and asks nobody. It moves a directory when
// it finds it under another name. So once a second the names above each working directory are
// looked up, mostly in the name cache. The kernel is led along the new path of one that has moved,
// and told to forget one that is gone. A mount that nobody uses does none of this.
// single-thread: the loop; /proc is read beside it.
#pragma once

#include <memory>
#include <set>
#include <string>

#include "client/vfs.h"
#include "common/env/side_threads.h"
#include "fuse/known_nodes.h"

namespace lumeofs::fusefs {

class Session;

class WorkingDirectories {
public:
    WorkingDirectories(RealLoop& loop, Session& session, dev_t device, std::string mount_point);

    // The kernel has asked something: a program may have come in.
    void mount_is_used() { used_ = true; }

private:
    using Round = std::shared_ptr<char>;  // lives until its last answer has come

    void begin_round();
    void check_names(const std::set<uint64_t>& directories);
    void check(InodeId directory, const Round& round);
    void find(InodeId directory, const Round& round);

    Session& session_;
    const dev_t device_;
    const std::string mount_point_;
    bool used_ = false;
    std::weak_ptr<char> round_;
    const std::shared_ptr<char> alive_ = std::make_shared<char>();
    SideThreads threads_;
    std::unique_ptr<SideJob> reading_;
    Timer timer_;
};

}  // namespace lumeofs::fusefs
