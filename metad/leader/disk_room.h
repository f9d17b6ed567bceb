// SPDX-License-Identifier: Apache-2.0
// Room on the disk of a metad. A metad whose disk is full cannot write its log and stops, and disks
// of equal size fill up alike: so the last part is kept for what makes room, half of it in a
// ballast, where no other program can take it. The disk counts as full when only the kept part is
// left (`low`), and the others hear of it. When no majority has room (Consensus::has_room) the
// leader refuses what needs more (StateMachine::needs_room) with nospc; deletions, commits and
// sessions go on, out of the ballast. A log on a full disk is cut as soon as it can be.
// Plain values.
#pragma once

#include <cstdint>

namespace lumeofs::metad {

struct DiskRoom {
    uint64_t free_bytes = INT64_MAX;  // with the ballast
    uint64_t reusable_bytes = 0;      // pages inside the database that are free again
    uint64_t kept_bytes = 0;

    uint64_t ballast_bytes() const { return kept_bytes / 2; }
    uint64_t usable() const { return free_bytes + reusable_bytes; }
    // The log and SQLite's WAL need room outside the database.
    bool low() const { return usable() < kept_bytes || free_bytes < kept_bytes / 2; }
    bool scarce() const { return low() || usable() < 2 * kept_bytes; }
};

}  // namespace lumeofs::metad
