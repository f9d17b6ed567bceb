// SPDX-License-Identifier: Apache-2.0
// The way of one cut: page by page, each staged at the site that follows when its data is durable.
//
// The data of a page goes into a scratch file there. Piece N of it begins as a clone of what stands
// in the place of the page's piece N. The chunkds of both sites give the checksums of the blocks,
// and only blocks that differ cross the line. So the result is right whatever it has begun as.
// A transfer that was broken off goes on behind the last page that is staged.
//
// Pieces that the follower has lost come first, from the common cut. A cut that cannot arrive is
// given up when a newer one could: the files that are in its way have been removed since.
// Blocking; single-thread: main.
#pragma once

#include "mirror/line.h"

namespace lumeofs::mirror {

struct SiteCut {
    Site& site;
    uint64_t snapshot;
};

struct Transfer {
    Site& source;
    Site& target;          // the same, for a site that goes back to the common cut
    uint64_t from, to;     // snapshots of the source
    SiteCut common_there;  // at the other site: it has what the target has lost
    wire::MirrorOrderT begin;
    // After each page. `left` counts whole pieces.
    std::function<void(uint64_t left_bytes, uint64_t more_copied_bytes)> on_progress;
    // Not 0: `from` is empty, but the target has the files of this snapshot of its own (resync.h).
    uint64_t replaces = 0;
};

Status carry(Line& line, const Transfer& transfer);

}  // namespace lumeofs::mirror
