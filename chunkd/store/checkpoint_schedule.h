// SPDX-License-Identifier: Apache-2.0
// CheckpointSchedule: when a disk has a checkpoint: when enough of the log is live, when it is old,
// or now. Slices of it run between other work; it is never on the way of an answer, unless the log
// is full. single-thread: the chunkd loop.
#pragma once

#include <functional>
#include <memory>

#include "chunkd/store/checkpoint.h"
#include "chunkd/store/chunk_store.h"

namespace lumeofs::store {

class CheckpointSchedule {
public:
    using Make = std::function<std::unique_ptr<Checkpoint>()>;

    CheckpointSchedule(Loop& loop,
                       const StoreOptions& options,
                       Health& health,
                       const Wal& wal,
                       GroupCommit& log,
                       StoreStats& stats,
                       Make make)
        : loop_(loop),
          options_(options),
          health_(health),
          wal_(wal),
          log_(log),
          stats_(stats),
          make_(std::move(make)),
          slice_timer_(loop),
          age_timer_(loop) {}

    void consider();  // the log has grown
    Status now();     // a whole one, in one piece
    void start();     // in slices
    bool running() const { return slice_timer_.running(); }
    void stop();

private:
    uint64_t threshold() const;  // of live log bytes
    void slice();
    Status ended(const Status& status);

    Loop& loop_;
    const StoreOptions& options_;
    Health& health_;
    const Wal& wal_;
    GroupCommit& log_;
    StoreStats& stats_;
    const Make make_;
    std::unique_ptr<Checkpoint> under_way_;  // between two slices
    uint64_t live_at_slice_ = 0;             // log bytes at the last one
    Nanos not_before_ = 0;                   // after one that found no space
    Timer slice_timer_;                      // runs from the start of one to its last slice
    Timer age_timer_;
};

}  // namespace lumeofs::store
