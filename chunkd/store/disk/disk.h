// SPDX-License-Identifier: Apache-2.0
// Disk: one data directory of a chunk store. It opens its parts, lets them work in the right order,
// and stops them when it is taken out.
//
// A change is planned (admission), its large fresh parts are written home, its record and images
// join the next log batch (group_commit), and the state in memory changes at once (chunk_apply):
// all inside write(). The disk's queue makes it durable, in that order. A checkpoint carries images
// home and writes the index later, and a start reads that and does again what the log has behind it
// (recovery). The argument why a crash at any moment does no harm stands in the headers of these
// four.
// single-thread: the chunkd loop.
#pragma once

#include <memory>
#include <vector>

#include "chunkd/store/disk/headroom.h"
#include "chunkd/store/disk/probe.h"
#include "chunkd/store/disk/reclaimer.h"
#include "chunkd/store/disk/scrub.h"
#include "chunkd/store/disk/space.h"
#include "chunkd/store/files/displaced_list.h"
#include "chunkd/store/files/identity.h"
#include "chunkd/store/files/witness.h"
#include "common/env/own_loop.h"

namespace lumeofs::store {

class Admission;

// Disk is large on purpose: it owns and connects all parts of one data directory.
class Disk {
public:
    Disk(FileSystem& fs,
         Loop& loop,
         const StoreOptions& options,
         uint32_t number,
         ClaimedDisk claimed,
         StoreStats& stats);
    Disk(const Disk&) = delete;
    Disk& operator=(const Disk&) = delete;

    // recover() may run on a worker while the loop waits. True: synced data is missing.
    Result<bool> recover();
    Status start(bool lost_data);
    // The same beside a running loop, which must not touch the disk between these two.
    Result<bool> recover_on_worker();
    Status start_recovered(bool lost_data);
    void close();  // afterwards, destruction waits for no call

    // All of these as in ChunkStore.
    bool prepare(const Access& access, const Task& retry);
    DiskLoad load(uint64_t owner = 0) const;
    bool is_purging() const { return reclaimer_.is_purging(); }
    Reclaimer& reclaimer() { return reclaimer_; }
    Status write(WriteRecord record, Payload payload, Done done, std::vector<uint32_t>* bad);
    Status rewrite(
        ChunkId chunk, const BlockData& blocks, const WriteName& as_of, uint64_t length, Done done);
    Status remove(ChunkId chunk, Done done);
    Result<uint32_t> purge_trash(Nanos before, uint32_t max, Done done);
    void note_commit(ChunkId chunk, const WriteName& point);
    Status flush();
    Status checkpoint_now() { return checkpoints_.now(); }
    Status expect_log(uint64_t synced_upto);

    Result<BlockData> read(ChunkId chunk,
                           uint64_t offset,
                           uint64_t length,
                           ReadView view,
                           std::vector<uint32_t>* bad,
                           uint64_t trash = 0);
    Result<std::vector<uint64_t>> block_checksums(ChunkId chunk, uint32_t first, uint32_t count);
    Result<Buffer> read_block_raw(ChunkId chunk, uint32_t block);
    Result<std::vector<Extent>> extents(ChunkId chunk,
                                        uint64_t offset,
                                        uint64_t length,
                                        bool reserved_too);

    // Gives the hidden, complete copy of `source` everything besides its blocks, atomically, and
    // shows it. The previous states of undecided blocks must be in memory (disk_moves.cc).
    Status take_over(const Chunk& source, const std::vector<uint32_t>& bad, Done done);
    // Removes a hidden chunk, without blocking. `done` when that is durable, or the disk fails.
    void discard(ChunkId chunk, const Task& done);
    void discard_all(std::set<ChunkId> chunks);

    bool draining = false;        // new chunks avoid it
    StorageClass assigned_class;  // by the administrator
    StorageClass storage_class() const {
        return assigned_class ? assigned_class : space_.detected_class();
    }
    uint64_t units_needed(const Access& access);  // after prepare()

    ChunkTable& chunks() { return chunks_; }
    const Home& home() const { return home_; }
    std::map<uint32_t, ChunkId>& group_samples() { return group_samples_; }
    QueuedFiles& files() { return fs_; }
    size_t streams() { return headroom_.streams(); }
    DiskQueue& queue() { return fs_.queue(); }
    Prefetch& prefetch() { return prefetch_; }
    GroupCommit& log() { return log_; }
    Blocks& blocks() { return blocks_; }
    CheckpointSchedule& checkpoints() { return checkpoints_; }
    Health& health() { return health_; }
    Scrub& scrub() { return scrub_; }
    DisplacedList& displaced() { return displaced_; }
    Probe& probe() { return probe_; }
    Space& space() { return space_; }
    const BadBlocks& bad_blocks() const { return bad_blocks_; }
    bool is_missing() const { return claimed_.missing; }
    DiskInfo info();
    void add_up(StoreStats& stats) const;  // what is counted now, not as it happens

private:
    Status make_files();
    void begin_service();
    void stop(const Status& why);
    bool prepare_space(const Access& access, const Task& retry);
    Status note_loss();
    Status make_log_room(uint64_t bytes, bool may_use_reserve);
    Status move_out(ChunkId id, std::vector<uint32_t> chunk_units, bool may_use_reserve);
    Status submit(Admission& change, Done done);
    void queue_changed();
    void written();
    Status bear_witness();
    void arm_background();
    void background();

    QueuedFiles fs_;
    OwnLoop loop_;
    const StoreOptions& options_;
    ClaimedDisk claimed_;
    StoreStats& stats_;
    Health health_;

    Wal wal_;
    Home home_;
    IndexLog index_;
    Witness witness_;
    DisplacedList displaced_{fs_, claimed_.identity.dir};
    Space space_;
    Probe probe_;
    ChunkTable chunks_;
    BadBlocks bad_blocks_;
    Blocks blocks_;
    Prefetch prefetch_;
    Scrub scrub_;
    GroupCommit log_;
    IndexWriter index_writer_;
    CheckpointSchedule checkpoints_;
    Headroom headroom_;
    Reclaimer reclaimer_;

    std::map<uint32_t, ChunkId> group_samples_;  // by unit, for Sharing::group()
    Nanos last_write_ = 0;
    bool on_worker_ = false;
    Timer background_timer_;
    Timer witness_timer_;
};

}  // namespace lumeofs::store
