// SPDX-License-Identifier: Apache-2.0
// BlockRecount: corrects st_blocks of files whose writer was fenced before it committed its writes.
// It asks the primary of one chunk at a time. A correction changes no time or version and takes no
// write lease, so the writer can still resume. Needs cluster format 2.
// single-thread: the metad loop.
#pragma once

#include <cstdint>
#include <deque>

#include "common/base/ids.h"
#include "common/wire/messages.h"

namespace lumeofs::metad {

class Office;

class BlockRecount {
public:
    void tick(Office& at);  // every beat, while this metad leads

private:
    struct File {
        InodeId ino;
        uint32_t index = 0;  // the next piece
        uint32_t failures = 0;
    };
    void count_next(Office& at);
    void correct(Office& at, File file, const wire::Recount& count);
    void proceed(Office& at, const File& file);
    void retry_later(File file);

    std::deque<File> files_;
    Term busy_in_;  // a step of this leadership is under way
};

}  // namespace lumeofs::metad
