// SPDX-License-Identifier: Apache-2.0
// ExpiryTrial: does this kernel give a name back when it is told to? No version number says so.
//
// A thread looks up a name that only this trial has. The kernel may keep it for a minute, and is
// told to expire it. The thread looks again, and the kernel must ask again.
// single-thread: the loop, but for the destructor.
#pragma once

#include <memory>
#include <string>

#include "common/env/side_threads.h"
#include "fuse/kernel/notifier.h"
#include "fuse/serving/request.h"

namespace lumeofs::fusefs {

class ExpiryTrial {
public:
    // The destructor requires: end() was called, and the kernel waits for no answer any more.
    ExpiryTrial(RealLoop& loop, Notifier& notifier, dev_t device, std::string mount_point);

    void run(const std::function<void(bool works)>& done);
    // False: the look-up is not for the trial's name.
    bool answer(Request& request, const std::string& name);
    void end() { ended_ = true; }

private:
    void look(const Task& then);

    Notifier& notifier_;
    const dev_t device_;
    const std::string mount_point_;
    const std::string name_;
    int lookups_ = 0;
    bool ended_ = false;
    SideThreads threads_;
    std::unique_ptr<SideJob> job_;
};

}  // namespace lumeofs::fusefs
