// SPDX-License-Identifier: Apache-2.0
// ReadAhead: the ranges to fetch ahead of one handle's reads.
//
// The *window* follows the last read. It starts at 128 KiB when two reads follow each other, and is
// forgotten on random access. Each byte that is read pays for fetching three, so the window grows
// by twice what is read, up to a limit, and shrinks if the reader skips most of it.
//
// A *run* of adjacent reads may end after a few, like the page faults in one record of a mapped
// file. Its window was then fetched in vain. If that keeps happening, a run gets no window until it
// has become long.
//
// A window lies in one chunk, and so on few disks. A reader that waits for them gets more *lanes*:
// with n lanes, n chunks are fetched at once, each at 1/n of the reader's pace, and timed to be
// complete when the window reaches its end. Each further lane holds half a chunk on average.
// Memory beyond that lets all lanes run earlier, so that the reader does not wait at a chunk's end
// while the other disks are idle.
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
    // A first read at offset 0 starts a window, unless this is called before it.
    void expect_no_stream() {
        if (run_reads_ == 0) expected_ = kFileSizeLimit;
    }
    // The last read waits for disks, and the cluster has enough for so many chunks at once.
    void widen(uint64_t lanes);
    // The last read was not cached. Lanes that were recalled or evicted must be earned again.
    void note_miss();
    // Before each read. A new Inode::serial means that the cache was discarded. That may go on, so
    // the reader must then get through one segment without another discard to earn a new window.
    void note_serial(uint64_t serial);

    uint64_t window_end() const { return expected_ + window_; }
    // Ascending, between the window and `limit`.
    std::vector<DataRange> lanes(uint64_t limit = kFileSizeLimit) const;
    // Consumed bytes to keep, for reads that come out of order.
    uint64_t kept_behind() const { return kept_behind_; }

    bool awaits_layout = false;  // of a lane

private:
    // The part of a chunk that is due when the lanes are timed for a window that ends at `front`.
    DataRange lane_at(uint64_t lane, uint64_t front, uint64_t limit) const;

    uint64_t expected_ = 0;  // where the next sequential read starts
    uint64_t window_ = 0;
    uint64_t streamed_ = 0;     // bytes read since the last seek
    uint64_t skipped_ = 0;      // bytes before expected_ whose reads may still come
    uint32_t run_reads_ = 0;    // since the last seek, until the run is long
    uint32_t failed_runs_ = 0;  // short ones that had a window; each long one cancels one
    uint64_t serial_ = 0;
    uint64_t pause_bytes_ = 0;     // to be read before the next window
    uint64_t lane_bytes_max_ = 0;  // of all lanes
    uint64_t lanes_ = 1;
    uint64_t lanes_max_ = 1;
    uint64_t kept_behind_ = 0;
};

}  // namespace lumeofs::client
