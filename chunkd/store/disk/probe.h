// SPDX-License-Identifier: Apache-2.0
// Probe: finds a dead or hung disk that nothing uses, by a synced write of DIR/probe.
//
// The write passes through the disk's queue, which treats its failure or delay like any other.
// The file's contents mean nothing. single-thread: the chunkd loop.
#pragma once

#include <string>

#include "common/env/disk_queue.h"
#include "common/env/file_system.h"

namespace lumeofs::store {

class Probe {
public:
    static constexpr Nanos kEvery = 30 * kSecond;

    Probe(FileSystem& fs, Loop& loop, DiskQueue& queue, const std::string& dir)
        : fs_(fs), queue_(queue), path_(dir + "/probe"), timer_(loop) {}

    void start();
    void stop() { timer_.stop(); }
    void run();

private:
    FileSystem& fs_;  // below the queue
    DiskQueue& queue_;
    const std::string path_;
    Timer timer_;
};

}  // namespace lumeofs::store
