// SPDX-License-Identifier: Apache-2.0
// IdleProbe: finds a dead or hung metadata disk while no command is written to it.
// single-thread: the loop.
#pragma once

#include <functional>
#include <string>
#include <utility>

#include "common/env/disk_probe.h"
#include "common/env/disk_queue.h"

namespace lumeofs::metad {

class IdleProbe {
public:
    IdleProbe(FileSystem& fs,
              Loop& loop,
              const std::string& dir,
              std::function<void(const Status&)> on_failure)
        : fs_(fs),
          loop_(loop),
          path_(dir + "/probe"),
          written_at_(loop.now()),
          queue_(loop, fs.make_workers(loop, dir), {std::move(on_failure), [] {}}) {}

    // Called regularly with the last command's index.
    void tick(uint64_t applied) {
        if (std::exchange(applied_, applied) != applied) written_at_ = loop_.now();
        if (loop_.now() - written_at_ >= kIdleFor && !queue_.is_writing()) {
            written_at_ = loop_.now();
            queue_.write({[&fs = fs_, path = path_] { return probe_disk(fs, path); }});
        }
    }

private:
    static constexpr Nanos kIdleFor = 30 * kSecond;

    FileSystem& fs_;
    Loop& loop_;
    const std::string path_;
    uint64_t applied_ = 0;
    Nanos written_at_;
    DiskQueue queue_;
};

}  // namespace lumeofs::metad
