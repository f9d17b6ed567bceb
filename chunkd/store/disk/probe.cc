// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/disk/probe.h"

#include "common/env/disk_probe.h"

namespace lumeofs::store {

void Probe::start() {
    timer_.repeat(kEvery, [this] {
        if (!queue_.is_writing()) run();
    });
}

void Probe::run() {
    queue_.write({[&fs = fs_, path = path_] { return probe_disk(fs, path); }});
}

}  // namespace lumeofs::store
