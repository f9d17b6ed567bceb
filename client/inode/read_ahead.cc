// SPDX-License-Identifier: Apache-2.0
#include "client/inode/read_ahead.h"

#include <algorithm>
#include <utility>

namespace lumeofs::client {
namespace {

constexpr uint64_t kLanesMax = 4;
constexpr uint64_t kLaneBytes = kChunkSize / 2;
constexpr uint64_t kLeadMax = kChunkSize / 4;
constexpr uint64_t kLaneStep = 2 * kReadAheadSegment;  // each step may cost a seek
constexpr uint64_t kWindowPerLane = 4 * kReadAheadSegment;
constexpr uint64_t kBehindLanes = 4 * kReadAheadSegment;
constexpr uint64_t kFetchedPerRead = 3;
// In reads and not bytes: a window that saves many small requests is worth its unused end.
constexpr uint32_t kLongRunReads = 8;
constexpr uint32_t kFailedRunsMax = 4;

}  // namespace

bool ReadAhead::on_read(DataRange read, uint64_t window_max, uint64_t share) {
    // The kernel sends read-ahead requests in parallel, so they may come a little out of order.
    const uint64_t slack = std::max(window_, kReadAheadMin);
    if (pause_bytes_ > 0 || read.offset + slack < expected_ || read.offset > expected_ + slack) {
        if (pause_bytes_ == 0 && window_ > 0 && run_reads_ < kLongRunReads) ++failed_runs_;
        run_reads_ = 1;
        pause_bytes_ -= std::min(pause_bytes_, read.length);
        expected_ = read.end();
        window_ = streamed_ = skipped_ = 0;
        lanes_ = lanes_max_ = 1;
        return false;
    }
    const uint64_t passed = read.end() - std::min(read.end(), expected_);
    const uint64_t used = std::min(read.length, passed + skipped_);
    skipped_ = std::min(skipped_ + passed - used, slack);
    expected_ += passed;
    if (run_reads_ < kLongRunReads && ++run_reads_ == kLongRunReads && failed_runs_ > 0)
        --failed_runs_;
    if (used > 0 && failed_runs_ < kFailedRunsMax) {
        const uint64_t paid = window_ + kFetchedPerRead * used;
        window_ = std::max(std::min(paid - std::min(paid, passed), 2 * window_), kReadAheadMin);
    }
    streamed_ += read.length;
    // Half of the share lies ahead of the reader and a quarter behind. The rest allows for the
    // segments at both ends.
    window_ = std::min({window_, window_max, share / 2});
    // Lanes are wasted if the reader stops early. That is likely for one that reads a part of the
    // file, so it must earn them more slowly.
    const bool reads_all = streamed_ >= expected_ - expected_ / 8;
    const uint64_t earned = reads_all ? 2 * streamed_ : streamed_ / 8;
    const uint64_t spare = share - std::min(share, window_ + 2 * kBehindLanes);
    lane_bytes_max_ = std::min(earned, spare);
    lanes_max_ = std::min(1 + lane_bytes_max_ / kLaneBytes,
                          std::clamp<uint64_t>(window_ / kWindowPerLane, 1, kLanesMax));
    lanes_ = std::min(lanes_, lanes_max_);
    kept_behind_ = lanes_ > 1 ? kBehindLanes : std::min(window_ + kReadAheadSegment, share / 4);
    return window_ != 0;
}

void ReadAhead::widen(uint64_t lanes) {
    lanes_ = std::clamp(lanes, lanes_, lanes_max_);
    if (lanes_ > 1) kept_behind_ = kBehindLanes;
}

void ReadAhead::note_miss() {
    if (lanes_ > 1) streamed_ = 0;
    lanes_ = 1;
}

void ReadAhead::note_serial(uint64_t serial) {
    if (std::exchange(serial_, serial) != serial && (window_ > 0 || pause_bytes_ > 0))
        pause_bytes_ = kReadAheadSegment;
}

DataRange ReadAhead::lane_at(uint64_t lane, uint64_t front, uint64_t limit) const {
    const uint64_t chunk_end = (window_end() / kChunkSize + lane + 1) * kChunkSize;
    const uint64_t from = std::max(window_end(), chunk_end - kChunkSize);
    const uint64_t left = (chunk_end - std::min(chunk_end, front)) / lanes_;
    const uint64_t to = std::min((chunk_end - left) / kLaneStep * kLaneStep, limit);
    const uint64_t aligned = from / kReadAheadSegment * kReadAheadSegment;
    return {aligned, from < to ? to - aligned : 0};
}

std::vector<DataRange> ReadAhead::lanes(uint64_t limit) const {
    std::vector<DataRange> ranges;
    if (lanes_ == 1) return ranges;
    // A binary search for the longest lead that fits. The lane that starts next needs room too.
    const uint64_t budget = std::min(lane_bytes_max_, (lanes_ - 1) * kLaneBytes + kLeadMax);
    uint64_t front = window_end();
    for (uint64_t step = kChunkSize; step >= kReadAheadSegment; step /= 2) {
        uint64_t bytes = 0;
        for (uint64_t lane = 0; lane <= lanes_; ++lane)
            bytes += lane_at(lane, front + step, limit).length;
        if (bytes <= budget) front += step;
    }
    for (uint64_t lane = 0; lane < lanes_; ++lane) {
        if (const DataRange due = lane_at(lane, front, limit); due.length > 0)
            ranges.push_back(due);
    }
    return ranges;
}

}  // namespace lumeofs::client
