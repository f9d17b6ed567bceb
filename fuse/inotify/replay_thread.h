// SPDX-License-Identifier: Apache-2.0
// ReplayThread: a JobThread whose jobs can have the identity of a replay. They start no thread, so
// nothing else gets that identity. single-thread: the loop, but for the destructor.
#pragma once

#include "fuse/inotify/replay_calls.h"
#include "fuse/nodes/job_thread.h"

namespace lumeofs::fusefs {

class ReplayThread : private JobThread<ReplayCalls> {
public:
    using JobThread::end;
    using JobThread::id;
    using JobThread::Job;
    enum class Identity { ordinary, replay };

    explicit ReplayThread(RealLoop& loop) : JobThread(loop, "lumeofs-replay") {}

    // If the thread cannot take the identity, the job does not run.
    void run(Identity identity, Job job, Done done) {
        const gid_t group = identity == Identity::replay ? kReplayGroup : getegid();
        JobThread::run([group, job = std::move(job)](
                           ReplayCalls& calls) { return use_group(group) ? job(calls) : EPERM; },
                       std::move(done));
    }
};

}  // namespace lumeofs::fusefs
