// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/checkpoint_schedule.h"

#include <algorithm>

#include "common/base/log.h"

namespace lumeofs::store {
namespace {

// A slice ends after so much time, or, where time stands still (simulation), after so many pieces.
constexpr Nanos kSliceTime = 3 * kMillisecond;
constexpr uint32_t kSlicePieces = 8;
constexpr size_t kPieceBlocks = 256;

}  // namespace

uint64_t CheckpointSchedule::threshold() const {
    return options_.checkpoint_bytes != 0 ? options_.checkpoint_bytes : options_.wal_max_size / 4;
}

void CheckpointSchedule::consider() {
    if (slice_timer_.running() || !health_.ok() || loop_.now() < not_before_) return;
    if (wal_.live_bytes() >= threshold()) return start();
    if (!age_timer_.running() && options_.checkpoint_age > 0) {
        age_timer_.start(options_.checkpoint_age, [this] { start(); });
    }
}

void CheckpointSchedule::start() {
    if (!slice_timer_.running()) slice_timer_.start(0, [this] { slice(); });
}

void CheckpointSchedule::slice() {
    if (!log_.flush().is_ok()) return;
    const Nanos before = loop_.now();
    auto checkpoint = std::exchange(under_way_, nullptr);
    Status status;
    if (!checkpoint) {
        checkpoint = make_();
        status = checkpoint->begin();
        live_at_slice_ = wal_.live_bytes();
    }
    // Each write may cost a seek, so the time is checked after each. But above its threshold the
    // log must not outgrow the checkpoint: a slice then writes at least as much as was logged.
    const uint64_t live = wal_.live_bytes();
    const uint64_t from = std::max(std::exchange(live_at_slice_, live), threshold());
    uint64_t owed = std::min<uint64_t>((live - std::min(from, live)) / kBlock, kPieceBlocks);
    const auto enough = [&](size_t written) {
        owed -= std::min<uint64_t>(owed, written);
        return owed == 0 && loop_.now() - before >= kSliceTime;
    };
    bool done = false;
    for (uint32_t pieces = 0; status.is_ok() && pieces < kSlicePieces && !done && !enough(0);
         ++pieces) {
        status = checkpoint->carry_some(kPieceBlocks, &done, enough);
    }
    if (status.is_ok() && !done) {
        under_way_ = std::move(checkpoint);
        start();
    } else {
        if (status.is_ok()) status = checkpoint->finish();
        if (!ended(status).is_ok()) return;
    }
    stats_.checkpoint_nanos_max =
        std::max(stats_.checkpoint_nanos_max, static_cast<uint64_t>(loop_.now() - before));
}

Status CheckpointSchedule::now() {
    LFS_TRY(log_.flush());
    slice_timer_.stop();
    under_way_.reset();
    auto checkpoint = make_();
    Status status = checkpoint->begin();
    for (bool done = false; status.is_ok() && !done;) {
        status = checkpoint->carry_some(4 * kPieceBlocks, &done);
    }
    return ended(status.is_ok() ? checkpoint->finish() : status);
}

// No space for the index is no reason to stop: what is carried home stays there, the log is not
// cut, and the next try comes later.
Status CheckpointSchedule::ended(const Status& status) {
    if (status.is_ok()) {
        age_timer_.stop();
        ++stats_.checkpoints;
        return status;
    }
    if (status.code() != Errc::nospc) return health_.require(status);
    if (loop_.now() >= not_before_) {
        LFS_LOG(warn, "disk {}: no space for a checkpoint: {}", health_.disk(), status.to_string());
        not_before_ = loop_.now() + kSecond;
    }
    return status;
}

void CheckpointSchedule::stop() {
    slice_timer_.stop();
    age_timer_.stop();
    under_way_.reset();
}

}  // namespace lumeofs::store
