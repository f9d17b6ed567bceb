// SPDX-License-Identifier: Apache-2.0
// CheckpointSchedule: when a disk has a checkpoint: when enough of the log is live, when it is old,
// or now. Slices of it run between other work; it is never on the way of an answer, unless the log
// is full. single-thread: the chunkd loop.
#pragma once

#include <functional>
#include <memory>

#include "chunkd/store/chunk_store.h"
#include "chunkd/store/disk/checkpoint.h"
#include "common/base/lifetime.h"

namespace lumeofs::store {

class CheckpointSchedule {
public:
    using Make = std::function<std::unique_ptr<Checkpoint>()>;

    CheckpointSchedule(Loop& loop,
                       QueuedFiles& files,
                       const StoreOptions& options,
                       Health& health,
                       const Wal& wal,
                       GroupCommit& log,
                       StoreStats& stats,
                       Make make,
                       Task ended)
        : loop_(loop),
          files_(files),
          options_(options),
          health_(health),
          wal_(wal),
          log_(log),
          stats_(stats),
          make_(std::move(make)),
          ended_(std::move(ended)),
          slice_timer_(loop),
          age_timer_(loop) {}

    void consider();  // the log has grown
    Status now();     // a whole one, blocking
    void start();     // in slices
    bool running() const { return run_.is_active(); }
    bool lacks_space() const { return loop_.now() < not_before_; }
    void stop();

private:
    uint64_t threshold() const;  // of live log bytes
    void slice();
    Result<bool> carry(Checkpoint& checkpoint);
    void slice_after_writes(size_t writes);
    Status ended(const Status& status);

    Loop& loop_;
    QueuedFiles& files_;
    const StoreOptions& options_;
    Health& health_;
    const Wal& wal_;
    GroupCommit& log_;
    StoreStats& stats_;
    const Make make_;
    const Task ended_;
    uint64_t finished_at_ = 0;               // the newest log batch when the last index was queued
    std::unique_ptr<Checkpoint> under_way_;  // between two slices
    uint64_t live_at_slice_ = 0;             // log bytes at the last one
    Nanos not_before_ = 0;                   // after one that found no space
    uint64_t owed_ = 0;                      // images that the next slice must carry
    size_t slice_writes_ = 1;                // that the disk does in about kSliceTime
    Lifetime run_ = Lifetime::inactive();    // from the start of one until its index is durable
    Timer slice_timer_;
    Timer age_timer_;
};

}  // namespace lumeofs::store
