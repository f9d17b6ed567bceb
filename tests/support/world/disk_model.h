// SPDX-License-Identifier: Apache-2.0
// The timing of a simulated disk with one head, and IoWorkers that run on virtual time.
// Jobs advance one call at a time in seeded order, so a power cut can fall between any two calls.
// single-thread: the simulation.
#pragma once

#include <memory>

#include "common/base/prng.h"
#include "common/env/io_workers.h"

namespace lumeofs::sim {

struct DiskModel {
    Nanos seek = 0;                 // for a sync, and for a transfer that does not follow the last
    uint64_t bytes_per_second = 0;  // 0: unlimited
    Nanos jitter = 0;               // the longest random delay before a job starts
    bool hung = false;              // no call completes
    Prng random{1};
    bool is_flash = false;
    uint64_t capacity = 0;  // not 0: SimDisk::space() reports no more, less this disk's files

    void transfer(const void* file, uint64_t offset, uint64_t bytes);
    void sync() {
        cost += seek;
        head = {};
    }

    Nanos cost = 0;  // of the running call
    uint64_t seeks = 0;
    std::pair<const void*, uint64_t> head;
};

// `*working` points to `model` while a call runs.
std::unique_ptr<IoWorkers> make_sim_workers(Loop& loop, DiskModel& model, DiskModel** working);

}  // namespace lumeofs::sim
