// SPDX-License-Identifier: Apache-2.0
// Back-pressure for the writes of one disk. A write waits while the queue is full, the log needs a
// checkpoint or a segment, or the data area must grow. A disk without space holds nothing back:
// admission then refuses the write. single-thread: the chunkd loop.
#pragma once

#include "chunkd/store/disk/checkpoint_schedule.h"

namespace lumeofs::store {

class Headroom {
public:
    Headroom(Loop& loop,
             QueuedFiles& files,
             Health& health,
             Wal& wal,
             Home& home,
             GroupCommit& log,
             CheckpointSchedule& checkpoints)
        : loop_(loop),
          files_(files),
          health_(health),
          wal_(wal),
          home_(home),
          log_(log),
          checkpoints_(checkpoints) {}

    // As ChunkStore::prepare().
    bool prepare(const Access& write, const Task& retry);
    void wake();
    // The file system has just refused to extend the data area.
    bool is_home_full() const { return loop_.now() < home_growth_.full_until; }
    // Chunks that are receiving large writes, up to kStreamsMax.
    static constexpr size_t kStreamsMax = 6;
    size_t streams();
    void note_write(ChunkId chunk, uint64_t offset, uint64_t length);
    // One step of preparing space on an idle disk. False: there is nothing left to do.
    bool use_idle_time();

private:
    struct Growth {
        bool running = false;
        Nanos full_until = 0;
    };

    struct SharedTurn {
        std::vector<Task> writes;
        uint64_t bytes = 0;
    };

    void await_turn(uint64_t bytes, Task write);
    bool has_room(uint64_t bytes);
    bool grow_log(uint64_t segments, bool fill);  // true: it is growing
    bool grow_home(uint64_t bytes, bool is_needed);
    void grow(const Allocation& allocation, Growth* growth, std::function<Status()> finish);

    Loop& loop_;
    QueuedFiles& files_;
    Health& health_;
    Wal& wal_;
    Home& home_;
    GroupCommit& log_;
    CheckpointSchedule& checkpoints_;
    FairQueue<Task> waiting_;
    uint64_t last_owner_ = 0;  // whose write had room last
    std::map<ChunkId, Nanos> streams_;
    Growth log_growth_, home_growth_;
    std::shared_ptr<SharedTurn> next_turn_;  // the last one that has not begun
    bool has_turn_ = false;                  // one background write may proceed
};

}  // namespace lumeofs::store
