// SPDX-License-Identifier: Apache-2.0
// Views: trees that can be read beside the live one. A query names its view, and each inode of the
// answer says in which view it goes on. A snapshot is the view with the number of its log entry;
// the others are named here. Pure constants.
#pragma once

#include <cstdint>

namespace lumeofs::wire {

inline constexpr uint64_t kLiveView = 0;
// DIR/.snap; the inode is that of DIR.
inline constexpr uint64_t kSnapshotsView = uint64_t{1} << 63;
// .lumeofs; the inode is a Control.
inline constexpr uint64_t kControlView = kSnapshotsView + 1;
// .lumeofs/trash/HOUR; the inode is the number of the hour since 1970, counted from 1.
inline constexpr uint64_t kTrashHourView = kSnapshotsView + 2;
// An entry there.
inline constexpr uint64_t kTrashedView = kSnapshotsView + 3;

inline bool is_snapshot(uint64_t view) { return view != kLiveView && view < kSnapshotsView; }

struct Control {
    static constexpr uint64_t kTop = 1;
    static constexpr uint64_t kTopWithoutTrash = 2;  // for the mount of a subdirectory
    static constexpr uint64_t kTrash = 3;
    // The client knows what stands in these files.
    static constexpr uint64_t kStatus = 4;
    static constexpr uint64_t kMount = 5;
};

}  // namespace lumeofs::wire
