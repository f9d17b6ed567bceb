// SPDX-License-Identifier: Apache-2.0
// Decides which trash entries the next clean-up purges: those that have expired, and the oldest
// when the chunkds or the metads run out of space. The entries of young files go first, and
// purging only those raises no warning. On the metads, the change log goes before the trash.
// It also purges the surplus versions and temporary files that trash_surplus.h finds.
//
// Sparse and shared files free less than their size, so an early purge proceeds in rounds. Each
// waits until the chunkds have reported all earlier deletions, and then purges what still lacks.
// single-thread: the metad loop.
#pragma once

#include "metad/chunks/repair/trash_clock.h"
#include "metad/chunks/repair/trash_surplus.h"

namespace lumeofs::metad {

class TrashKeeper {
public:
    explicit TrashKeeper(Chunkds& chunkds) : chunkds_(chunkds), clock_(chunkds.leader) {}

    void tick(bool may_purge);  // every beat
    wire::ApplyCleanupT next_cleanup();

private:
    void purge_surplus();
    void relieve_chunkds();
    void relieve_metads();
    uint64_t young_bytes(uint64_t enough) const;

    Chunkds& chunkds_;
    LeaderCore& leader_ = chunkds_.leader;
    TrashClock clock_;
    TrashSurplus surplus_{leader_.state};
    bool is_purging_surplus_ = false;
    wire::ApplyCleanupT early_;   // the bounds of the purge in progress
    uint64_t inodes_ = 0;         // in the trash, at the last look during that purge
    int64_t changes_bytes_ = -1;  // the bound of the change log while the metads lack space
    bool is_only_young_ = false;
    Nanos purged_at_ = 0;
};

}  // namespace lumeofs::metad
