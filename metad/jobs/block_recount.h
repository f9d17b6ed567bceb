// SPDX-License-Identifier: Apache-2.0
// BlockRecount: corrects st_blocks of files whose writer was fenced before it committed its writes.
// It asks the primary of one chunk at a time. A correction changes no time or version and takes no
// write lease, so the writer can still resume.
// single-thread: the metad loop.
#pragma once

#include <cstdint>
#include <deque>

#include "common/base/ids.h"
#include "common/wire/messages.h"
#include "metad/jobs/base/job.h"

namespace lumeofs::metad {

class BlockRecount final : public Job {
public:
    struct File {
        InodeId ino;
        uint32_t index = 0;  // the next piece
        uint32_t failures = 0;
    };
    // The queue is not replicated, but this metad continues with it if it leads again.
    struct Backlog {
        std::deque<File> files;
        Term busy_in;  // a step of this leadership is under way
    };

    BlockRecount(const JobContext& context, Backlog& backlog)
        : asker_(context.asker),
          leader_(context.parts.leader),
          sessions_(context.parts.sessions),
          backlog_(backlog) {}

    void tick() override;

private:
    void count_next();
    void correct(File file, const wire::Recount& count);
    void proceed(const File& file);
    void retry_later(File file);

    Asker& asker_;
    Leader& leader_;
    SessionService& sessions_;
    Backlog& backlog_;
};

}  // namespace lumeofs::metad
