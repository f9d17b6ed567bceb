// SPDX-License-Identifier: Apache-2.0
// GroupCommit: the batches that are on their way into the log of one disk, and whoever waits for
// them.
//
// One group is in the disk's queue while the next gathers. A group is one log write (several if it
// is very large) and one sync; then everybody is answered in the order of submission. Crash
// argument: the direct data that a batch names is synced before the batch is written
// [16 space that is not fresh].
// single-thread: the chunkd loop.
#pragma once

#include <functional>
#include <set>
#include <vector>

#include "chunkd/store/chunk_store.h"
#include "chunkd/store/chunks/chunk_table.h"
#include "chunkd/store/files/home.h"
#include "chunkd/store/files/wal.h"

namespace lumeofs::store {

class GroupCommit {
public:
    // Segments of the log that stay free for what gives space back and for the checkpoint itself;
    // a change of that kind may use one of them.
    static constexpr uint64_t kReserve = 2;

    // `written`: called after each group, before its waiters.
    GroupCommit(Loop& loop,
                DiskQueue& queue,
                Health& health,
                Wal& wal,
                Home& home,
                ChunkTable& chunks,
                StoreStats& stats,
                std::function<void()> written)
        : loop_(loop),
          queue_(queue),
          health_(health),
          wal_(wal),
          home_(home),
          chunks_(chunks),
          stats_(stats),
          written_(std::move(written)) {}

    // Log space for a change with `bytes` of data. busy, nospc: a checkpoint may help.
    Status make_room(uint64_t bytes, bool may_use_reserve);
    uint64_t segments_wanted(uint64_t bytes, bool may_use_reserve) const;  // free ones, by that
    uint64_t gathered_bytes() const;
    bool is_durable(ChunkId chunk) const { return !unsynced_.contains(chunk); }  // its records
    // The newest batch that is known to be on the disk. Wal::last_synced() counts queued syncs too.
    uint64_t durable_batch();
    // Returns the number of the log batch that the record will be in. `images` are of `chunk`.
    uint64_t append(const LogRecord& record,
                    const std::vector<Buffer>& images = {},
                    Chunk* chunk = nullptr);
    // `done` is called when everything appended so far is durable.
    void wait(Done done);
    // The chunk's commit point becomes durable with the next batch, if it is in memory still.
    void note_commit(ChunkId chunk) { noted_.insert(chunk); }
    void forget_commit(ChunkId chunk) { noted_.erase(chunk); }

    Status flush();            // queues the gathered group now
    Status vouch_for_log();    // everything written so far is known to be synced
    void stop(const Status&);  // the disk was taken out

private:
    struct ImageRef {
        Chunk* chunk = nullptr;
        uint32_t block = 0;
    };
    struct Batch {
        uint64_t number = 0;
        ByteWriter records;
        uint32_t record_count = 0;
        std::vector<Buffer> images;
        std::vector<ImageRef> refs;  // one per image block
    };

    Batch& batch_for(uint64_t record_bytes, uint64_t images);
    void end_of_batch();
    Status write();
    void note_places(const Batch& batch, WalPlace first_image);
    void synced(uint64_t batch, Nanos began);

    Loop& loop_;
    DiskQueue& queue_;
    Health& health_;
    Wal& wal_;
    Home& home_;
    ChunkTable& chunks_;
    StoreStats& stats_;
    const std::function<void()> written_;
    std::vector<Batch> batches_;
    std::vector<Done> waiting_;
    std::deque<std::vector<Done>> queued_;  // by group
    std::map<ChunkId, uint64_t> unsynced_;  // the batch of its last record
    uint64_t durable_ = 0;
    std::set<ChunkId> noted_;
    bool scheduled_ = false;
    uint64_t vouched_before_ = 0;  // the log batch that follows the newest one without records
};

}  // namespace lumeofs::store
