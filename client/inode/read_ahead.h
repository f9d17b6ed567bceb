// SPDX-License-Identifier: Apache-2.0
// ReadAhead: the ranges to fetch ahead of one handle's reads.
//
// The *window* follows the last read. It starts at 128 KiB when two reads follow each other,
// doubles up to a limit, and is forgotten on random access.
//
// A window lies in one chunk, and so on few disks. A reader that waits for them gets more *lanes*:
// with n lanes, n chunks are fetched at once, each at 1/n of the reader's pace, and timed to be
// complete when the window reaches its end. Each further lane holds half a chunk on average.
// Pure; guarded by its owner.
#pragma once

#include <cstdint>
#include <vector>

#include "client/base/types.h"

namespace lumeofs::client {

inline constexpr uint64_t kReadAheadMin = 128 * 1024;
inline constexpr uint64_t kReadAheadSegment = uint64_t{1} << 20;

class ReadAhead {
public:
    // `share`: the memory that this reader may use. False: nothing is to be fetched ahead.
    bool on_read(DataRange read, uint64_t window_max, uint64_t share);
    // The last read waits for disks, and the cluster has enough for so many chunks at once.
    void widen(uint64_t lanes);
    // The last read was not cached. Lanes that were recalled or evicted must be earned again.
    void note_miss();

    uint64_t window_end() const { return expected_ + window_; }
    std::vector<DataRange> lanes() const;  // beyond the window, ascending
    // Consumed bytes to keep, for reads that come out of order.
    uint64_t kept_behind() const { return kept_behind_; }

    bool awaits_layout = false;  // of a lane

private:
    uint64_t expected_ = 0;  // where the next sequential read starts
    uint64_t window_ = 0;
    uint64_t streamed_ = 0;  // bytes read since the last seek
    uint64_t lanes_ = 1;
    uint64_t lanes_max_ = 1;
    uint64_t kept_behind_ = 0;
};

}  // namespace lumeofs::client
