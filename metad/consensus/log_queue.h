// SPDX-License-Identifier: Apache-2.0
// The disk queue of one Raft log, or of all logs that share their syncs.
// single-thread: the loop.
#pragma once

#include "common/env/queued_files.h"

namespace lumeofs::consensus {

struct LogQueue {
    LogQueue(FileSystem& fs, Loop& loop, const std::string& dir)
        : files(fs, loop, dir, {[this](const Status& why) { failure = why; }, [] {}}) {
        files.start();
    }

    Status drain() { return files.block().is_ok() ? Status() : failure; }

    Status failure;                    // final (I3)
    bool is_saving_witnesses = false;  // of one group at a time (witness.h)
    QueuedFiles files;
};

}  // namespace lumeofs::consensus
