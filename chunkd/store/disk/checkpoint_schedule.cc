// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/disk/checkpoint_schedule.h"

#include <algorithm>

#include "common/base/log.h"
#include "common/env/shortage.h"

namespace lumeofs::store {
namespace {

// Writes of users wait for at most one slice.
constexpr Nanos kSliceTime = 20 * kMillisecond;
constexpr size_t kSliceWritesMax = 512;
constexpr uint32_t kSlicePieces = 32;
constexpr size_t kPieceBlocks = 256;

}  // namespace

uint64_t CheckpointSchedule::threshold() const {
    return options_.checkpoint_bytes != 0 ? options_.checkpoint_bytes : options_.wal_max_size / 4;
}

void CheckpointSchedule::consider() {
    if (running() || !health_.ok() || lacks_space()) return;
    if (wal_.live_bytes() >= threshold()) return start();
    if (!age_timer_.running() && options_.checkpoint_age > 0) {
        age_timer_.start(options_.checkpoint_age, [this] { start(); });
    }
}

void CheckpointSchedule::start() {
    if (running()) return;
    run_.restart();
    slice_timer_.start(0, [this] { slice(); });
}

void CheckpointSchedule::slice_after_writes(size_t writes) {
    files_.queue().when_written(run_.guard([this, writes, began = loop_.now()] {
        const Nanos took = std::max(loop_.now() - began, kMicrosecond);
        const auto fitting = writes * static_cast<size_t>(kSliceTime) / static_cast<size_t>(took);
        slice_writes_ =
            std::clamp<size_t>(fitting, 1, std::min(2 * slice_writes_, kSliceWritesMax));
        slice_timer_.start(0, [this] { slice(); });
    }));
}

// Queues one slice. True: all is carried. False: the next slice is scheduled.
Result<bool> CheckpointSchedule::carry(Checkpoint& checkpoint) {
    // The log is cut only at the end, so the checkpoint must finish before the rest of it is used.
    // Half of that rest is left for the next checkpoint.
    const uint64_t live = wal_.live_bytes();
    const uint64_t logged = live - std::min(live, std::exchange(live_at_slice_, live));
    const uint64_t spare =
        wal_.free_segments() - std::min(wal_.free_segments(), GroupCommit::kReserve);
    owed_ += 2 * checkpoint.images_left() * logged / ((spare + 1) * wal_.segment_size());
    size_t writes = 0;
    const auto enough = [&](size_t images) {
        owed_ -= std::min<uint64_t>(owed_, images);
        writes += (images + 15) / 16;  // a long write costs as much as several short ones
        return owed_ == 0 && writes >= slice_writes_;
    };
    bool done = false;
    for (uint32_t pieces = 0; pieces < kSlicePieces && !done && !enough(0); ++pieces) {
        const Task retry =
            run_.guard([this, writes] { writes == 0 ? slice() : slice_after_writes(writes); });
        if (!checkpoint.prepare_carry(kPieceBlocks, retry)) return false;
        LFS_TRY(checkpoint.carry_some(kPieceBlocks, &done, enough));
    }
    if (!done) slice_after_writes(writes);
    return done;
}

void CheckpointSchedule::slice() {
    if (!log_.flush().is_ok()) return;
    auto checkpoint = std::exchange(under_way_, nullptr);
    const auto advance = [&]() -> Result<bool> {
        if (!checkpoint) {
            checkpoint = make_();
            LFS_TRY(checkpoint->begin());
            live_at_slice_ = wal_.live_bytes();
            owed_ = 0;
        }
        LFS_ASSIGN(const bool carried, carry(*checkpoint));
        return carried ? checkpoint->prepare_finish(run_.guard([this] { slice(); })) : false;
    };
    const Result<bool> may_finish = advance();
    if (may_finish.is_ok() && !*may_finish) {
        under_way_ = std::move(checkpoint);
    } else {
        ignore(ended(may_finish.is_ok() ? checkpoint->finish() : may_finish.status()), "logged");
        files_.queue().when_written(run_.guard([this] {
            run_.end();
            if (wal_.last_synced() != finished_at_) consider();
            ended_();
        }));
        finished_at_ = wal_.last_synced();
    }
}

Status CheckpointSchedule::now() {
    LFS_TRY(log_.flush());
    slice_timer_.stop();
    under_way_.reset();
    run_.end();
    loop_.post(ended_);
    auto checkpoint = make_();
    Status status = checkpoint->begin();
    for (bool done = false; status.is_ok() && !done;) {
        status = checkpoint->carry_some(4 * kPieceBlocks, &done);
    }
    LFS_TRY(ended(status.is_ok() ? checkpoint->finish() : status));
    return health_.check(files_.block());
}

// No space or descriptor for the index is no reason to stop: what is carried home stays there, the
// log is not cut, and the next try comes later.
Status CheckpointSchedule::ended(const Status& status) {
    if (status.is_ok()) {
        age_timer_.stop();
        ++stats_.checkpoints;
        return status;
    }
    if (status.code() != Errc::nospc && !is_shortage(status.code())) return health_.require(status);
    if (loop_.now() >= not_before_) {
        LFS_LOG(warn, "disk {}: a checkpoint is postponed: {}", health_.disk(), status.to_string());
        not_before_ = loop_.now() + kSecond;
    }
    return health_.check(status);
}

void CheckpointSchedule::stop() {
    slice_timer_.stop();
    age_timer_.stop();
    under_way_.reset();
    run_.end();
}

}  // namespace lumeofs::store
