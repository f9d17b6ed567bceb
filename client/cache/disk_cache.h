// SPDX-License-Identifier: Apache-2.0
// DiskCache: ranges of chunks on a local disk, under keys whose bytes never change
// (client/ops/cache_key.h). It is told of no change, and may forget anything at any time.
//
// - An error, a wrong checksum or a delay is a miss. While a call is overdue, no read starts.
// - No read waits for an insertion. The queue is bounded, and drops what exceeds it.
// - No disk call runs on the loop. One job at a time opens, loads or changes the slabs.
// - One process uses a directory. Another, such as a successor, runs without it until it is free.
//
// Space is reclaimed a slab at a time, at random, because a repeated scan that exceeds an LRU cache
// never hits. Slabs that are mostly withdrawn or long unused go first. single-thread: the loop.
#pragma once

#include <deque>
#include <map>
#include <optional>

#include "client/cache/slab.h"
#include "common/base/prng.h"
#include "common/env/io_workers.h"
#include "common/env/own_loop.h"

namespace lumeofs::client {

struct DiskCacheStatus {
    uint64_t bytes = 0;  // that it can serve
    uint64_t extents = 0;
    uint64_t hits = 0;
    uint64_t hit_bytes = 0;
    uint64_t misses = 0;
    uint64_t miss_bytes = 0;
    uint64_t read_errors = 0;    // misses because of damage
    uint64_t dropped_bytes = 0;  // that it has failed to store
    uint64_t evicted_bytes = 0;  // to make room
    bool is_loading = false;
    std::string problem;  // "": none

    std::string text() const;  // a line
};

class DiskCache {
public:
    using Found = std::function<void(std::optional<Buffer>)>;

    DiskCache(Loop& loop, Prng random, DiskCacheOptions options);

    // All of the range, or a miss. `done` may come from inside the call.
    void read(const CacheKey& key, DataRange range, Found done);
    void insert(CacheRecord record);
    // Errc::nodev: it is closed or stalled. Errc::nospc: it waits for its disk to show free space.
    Status check_insertable() const;
    // It may take more than the range.
    void evict(const CacheKey& key, DataRange range);
    std::vector<DataRange> missing(const CacheKey& key, DataRange range);
    // The index is loaded, and earlier insertions and evictions have ended; or the disk has failed.
    void when_settled(Task done);
    bool is_loading() const { return state_ == State::loading; }
    DiskCacheStatus status() const;

private:
    enum class State : uint8_t { closed, loading, ready };
    struct Directory {
        std::string path;
        std::shared_ptr<FileLock> lock;
        std::vector<std::shared_ptr<Slab>> slabs;  // by slot; null: it is free
    };
    struct SlabUse {
        Nanos used_at = 0;
        uint64_t stored_bytes = 0;  // of its records, also the withdrawn ones
    };
    struct Batch {
        uint32_t slot = 0;
        std::vector<CacheRecord> records;
        std::vector<CachedExtent> withdrawn;
    };

    // Runs `work` on a worker, and gives `done` its result. `work` is destroyed there too, because
    // closing a file is a disk call. A read gives `late_read`, which is called if it is overdue.
    template <typename Work, typename Answer>
    void run(Work work, Answer done, Task late_read = {});
    bool is_stalled() const { return late_reads_ + late_changes_ > 0; }
    bool is_paused() const { return loop_.now() < paused_until_; }
    void report(std::string problem);

    void open();
    void load(uint32_t slot, uint64_t first_row);
    void close(const Status& why);

    void try_read(const CacheKey& key, DataRange range, Nanos deadline, Found done);
    void start_read(const CacheKey& key, std::vector<ExtentIndex::Piece> pieces, Found done);
    void start_waiting_reads();

    void advance();
    void start_change();
    std::optional<CacheRecord> next_record();
    void consume(uint64_t bytes);  // of the first record in the queue
    void drop_queue();
    bool has_room(uint32_t slot, uint64_t bytes, uint64_t rows) const;
    void write(Batch batch);
    bool evict_slab();  // false: there is none

    OwnLoop loop_;
    Prng random_;
    const DiskCacheOptions options_;
    const uint32_t slots_;
    const uint64_t slab_bytes_;
    const uint64_t slab_rows_;

    State state_ = State::closed;
    Directory directory_;
    ExtentIndex index_;
    std::array<SlabUse, kSlabsMax> uses_;
    std::map<uint32_t, std::vector<CachedExtent>> withdrawn_;  // by slot; not written yet

    std::deque<CacheRecord> queue_;
    uint64_t queued_bytes_ = 0;                       // ever
    uint64_t consumed_bytes_ = 0;                     // of those
    std::deque<std::pair<uint64_t, Task>> settling_;  // each with queued_bytes_ of its time
    bool is_changing_ = false;
    Nanos paused_until_ = 0;  // insertions are dropped until then

    std::deque<std::pair<Nanos, Task>> waiting_reads_;  // each with its deadline
    size_t running_reads_ = 0;
    size_t late_reads_ = 0;
    size_t late_changes_ = 0;
    uint64_t lock_attempts_ = 0;
    DiskCacheStatus status_;
    std::string logged_problem_;
    const std::unique_ptr<IoWorkers> workers_;
};

}  // namespace lumeofs::client
