// SPDX-License-Identifier: Apache-2.0
// Mover: empties the draining disks of a store, and on request evens out the fill of the others.
// A balance stays within each storage class, and a drain does so while the class has room.
//
// It sweeps one source at a time. Each group of relatives (move_plan.h) goes to one target, chunk
// by chunk (chunk_move.h); small groups move side by side. It keeps no state on disk: a sweep after
// a restart finds what is left. single-thread: the chunkd loop.
#pragma once

#include <memory>
#include <string>

#include "chunkd/store/chunk_store.h"

namespace lumeofs::store {

struct MoveProgress {
    bool is_active = false;
    Status obstacle;  // why the last sweep has left chunks on a draining disk
    uint64_t moved = 0, left = 0, bytes_left = 0;
    double chunks_per_second = 0, bytes_per_second = 0;
};

class Mover {
public:
    // `rolled_back`: a target has failed, and a chunk is back at its source without its
    // unacknowledged records, as after a crash. All state about chunks must be dropped at once.
    Mover(ChunkStore& store, Task rolled_back);
    ~Mover();  // only when the store stops: the chunks in transit stay unacknowledged

    void set_class(size_t disk, StorageClass assigned);  // 0: as detected
    void set_draining(size_t disk, bool draining);
    bool is_empty(size_t disk) const;  // durably
    // It ends by itself. A stop lets the groups in transit arrive.
    void set_balancing(bool balancing);
    bool is_balancing() const;
    void set_paused(bool paused);  // only the groups in transit go on
    MoveProgress progress() const;

private:
    class Sweeps;
    ClassMover& class_mover_;
    const std::unique_ptr<Sweeps> sweeps_;
};

}  // namespace lumeofs::store
