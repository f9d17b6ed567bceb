// SPDX-License-Identifier: Apache-2.0
// Reclaims the space of one disk's deleted chunks: garbage -> limbo -> free -> the host's.
//
// All four stages count as free space, so a write that needs garbage or limbo waits for it here.
// Units that a live chunk shares are not garbage. Finding them takes the deleted chunk's tables,
// which are loaded in the background. single-thread: the chunkd loop.
#pragma once

#include "chunkd/store/disk/checkpoint_schedule.h"
#include "chunkd/store/disk/prefetch.h"
#include "chunkd/store/disk/space.h"

namespace lumeofs::store {

class Reclaimer {
public:
    struct Parts {
        Loop& loop;
        QueuedFiles& files;
        const StoreOptions& options;
        Health& health;
        Home& home;
        Space& space;
        ChunkTable& chunks;
        Prefetch& prefetch;
        GroupCommit& log;
        CheckpointSchedule& checkpoints;
        std::function<Status()> make_log_room;  // for one small record
    };
    explicit Reclaimer(Parts parts) : disk_(std::move(parts)) {}

    void count_deleted();  // at startup, and after each removal
    bool is_counting() const { return counting_; }
    // As ChunkStore::purge_trash(). Also enforces the bounds on garbage and on unused space.
    Result<uint32_t> purge_trash(Nanos before, uint32_t max, Done done);
    bool is_purging() const { return !purging_.empty(); }
    // False: a write of `bytes` needs reclaimable space, and `retry` runs after some progress.
    bool prepare(uint64_t bytes, const Task& retry);
    void wake();
    // The chunk is about to leave the trash. Blocks unless its tables are loaded.
    void uncount(const ChunkKey& key);

private:
    bool load_tables(const ChunkKey& key, const Task& retry);
    std::vector<uint32_t> units_of(const ChunkKey& key);
    std::vector<ChunkKey> oldest(uint64_t bytes, size_t max) const;
    uint64_t excess_garbage();
    void purge_all(const std::vector<ChunkKey>& keys, Done done);
    void purge(const ChunkKey& key, const Task& done);
    void release_limbo();
    uint64_t surplus();
    void return_surplus();

    const Parts disk_;
    ChunkKey counted_;  // Home knows the deleted chunks up to this one
    bool counting_ = false;
    std::set<ChunkKey> purging_;  // their tables are being loaded
    Nanos failing_until_ = 0;     // after a purge that found no room in the log
    std::vector<Task> waiting_;
    std::optional<Nanos> surplus_since_;
    bool returning_ = false, can_punch_ = true, has_punched_ = false;
};

}  // namespace lumeofs::store
