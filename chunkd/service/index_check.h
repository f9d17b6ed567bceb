// SPDX-License-Identifier: Apache-2.0
// IndexCheck: reads, after each start, what the index has of every copy, and has damage mended.
//
// A start reads only the newest file of the index. An older one may be damaged, and one bit of it
// costs up to 2 MiB of a copy. Unless somebody looks, a chunk that nobody uses loses its copies one
// by one, while the cluster counts as healthy. The index is a 400th of the data. After its first
// turn the check runs in the disks' background. single-thread: the chunkd loop.
#pragma once

#include <set>

#include "chunkd/replication/driver.h"
#include "common/base/lifetime.h"
#include "common/env/own_loop.h"

namespace lumeofs::chunkd {

// Has blocks of a chunk fetched from its other members.
using Repair = std::function<void(ChunkId, const std::vector<uint32_t>&, replication::StatusDone)>;

class IndexCheck {
public:
    // `copies_gone`: metad is to hear what this chunkd holds now.
    IndexCheck(Loop& loop, store::ChunkStore& store, Repair repair, Task copies_gone);

    // Copies that are known to be damaged, and are not mended yet.
    uint64_t damaged() const { return damaged_.size() + gone_; }

private:
    void go_on(Nanos time);
    void check(ChunkId chunk);
    void mend_next();

    OwnLoop loop_;
    store::ChunkStore& store_;
    const Repair repair_;
    const Task copies_gone_;
    ChunkId checked_to_, mended_to_;
    std::set<ChunkId> damaged_;
    uint64_t gone_ = 0;  // and not reported yet
    bool mending_ = false;
    Lifetime lifetime_;
};

}  // namespace lumeofs::chunkd
