// SPDX-License-Identifier: Apache-2.0
#include "client/inode/read_ahead.h"

#include <algorithm>

namespace lumeofs::client {
namespace {

constexpr uint64_t kLanesMax = 4;
constexpr uint64_t kLaneBytes = kChunkSize / 2;
constexpr uint64_t kLaneStep = 4 * kReadAheadSegment;  // each step may cost a seek

}  // namespace

bool ReadAhead::on_read(DataRange read, uint64_t window_max, uint64_t share) {
    // The kernel sends read-ahead requests in parallel, so they may come a little out of order.
    const uint64_t slack = std::max(window_, kReadAheadMin);
    if (read.offset + slack < expected_ || read.offset > expected_ + slack) {
        expected_ = read.end();
        window_ = streamed_ = 0;
        lanes_ = lanes_max_ = 1;
        return false;
    }
    if (read.end() > expected_) {
        expected_ = read.end();
        window_ = window_ == 0 ? kReadAheadMin : window_ * 2;
    }
    streamed_ += read.length;
    // Half of the share lies ahead of the reader and a quarter behind. The rest allows for the
    // segments at both ends.
    window_ = std::min({window_, window_max, share / 2});
    // Lanes are wasted if the reader stops early. That is likely for one that reads a part of the
    // file, so it must earn them more slowly.
    const bool reads_all = streamed_ >= expected_ - expected_ / 8;
    const uint64_t earned = reads_all ? 2 * streamed_ : streamed_ / 8;
    const uint64_t spare = share - std::min(share, window_ + 2 * kLaneStep);
    lanes_max_ = std::min(1 + std::min(earned, spare) / kLaneBytes,
                          std::clamp<uint64_t>(window_ / kLaneStep, 1, kLanesMax));
    lanes_ = std::min(lanes_, lanes_max_);
    kept_behind_ = lanes_ > 1 ? kLaneStep : std::min(window_ + kReadAheadSegment, share / 4);
    return window_ != 0;
}

void ReadAhead::widen(uint64_t lanes) {
    lanes_ = std::clamp(lanes, lanes_, lanes_max_);
    if (lanes_ > 1) kept_behind_ = kLaneStep;
}

void ReadAhead::note_miss() {
    if (lanes_ > 1) streamed_ = 0;
    lanes_ = 1;
}

std::vector<DataRange> ReadAhead::lanes() const {
    std::vector<DataRange> ranges;
    for (uint64_t lane = 0; lane < lanes_; ++lane) {
        const uint64_t chunk_end = (window_end() / kChunkSize + lane + 1) * kChunkSize;
        const uint64_t from = std::max(window_end(), chunk_end - kChunkSize);
        const uint64_t to =
            (chunk_end - (chunk_end - window_end()) / lanes_) / kLaneStep * kLaneStep;
        const uint64_t aligned = from / kReadAheadSegment * kReadAheadSegment;
        if (from < to) ranges.push_back({aligned, to - aligned});
    }
    return ranges;
}

}  // namespace lumeofs::client
