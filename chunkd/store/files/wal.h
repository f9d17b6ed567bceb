// SPDX-License-Identifier: Apache-2.0
// Wal: the segments of one disk's log; see wal_format.h for the layout and the crash argument.
// Knows batches, not what the records in them mean. After an error from append() or sync() the
// owner stops using it (I3). single-thread: the chunkd loop.
#pragma once

#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "chunkd/store/files/wal_format.h"
#include "common/base/bytes.h"
#include "common/base/result.h"
#include "common/env/queued_files.h"
#include "common/env/zero_ahead.h"

namespace lumeofs::store {

struct WalBatch {  // as found by replay
    uint64_t number = 0;
    uint64_t link = 0;
    uint64_t sum = 0;
    uint64_t synced_upto = 0;
    uint32_t record_count = 0;
    uint32_t image_count = 0;
    WalPlace place;
    WalPlace first_image;
    uint32_t total_bytes = 0;  // multiple of 4096
    Bytes records;
};

class Wal {
public:
    Wal(FileSystem& fs, std::string dir, uint64_t uuid, uint64_t segment_size, uint64_t max_size);

    // Opens the segments that are there; one that is missing between them or was cut short is made
    // whole with zeros, so that what was in it is seen to be lost.
    Status open();
    // The chain from `from` on, as far as the sums of its batches match. *synced_upto, the highest
    // number that others know to be synced, is raised to what any batch anywhere says: if the chain
    // ends before it, batches are lost.
    Result<std::vector<WalBatch>> follow(const WalHead& from, uint64_t* synced_upto);
    // The log goes on behind `last`, the last batch that counts (none: `from`). Segments that hold
    // batches from `from` on are live. All their batches are made durable. Numbers go on above
    // `synced_upto`: a number that was lost is never given again.
    Status start(const WalHead& from, const std::vector<WalBatch>& batches, uint64_t synced_upto);

    // Writes one batch; images are multiples of 4096 in aligned buffers. Returns where its first
    // image stands. busy: no segment is free and max_size is reached.
    Result<WalPlace> append(View records, uint32_t record_count, const std::vector<Buffer>& images);
    Status sync();
    // The next batch gets this number. The index must say so before anybody relies on the log
    // again.
    void skip_to(uint64_t number);
    // Batches up to `number` are no longer needed.
    void cut(uint64_t number);
    // Makes segments until `free` are free and there are `all` (or max_size is reached). nospc.
    Status make_ready(uint64_t free, uint64_t all);
    Status read_image(WalPlace place, MutableView into) const;
    FileRange image_range(WalPlace place) const;  // no file if its segment is missing
    // The space for the next segment, if fewer than `count` are free and the log may grow.
    std::optional<Allocation> plan_segment(uint64_t count) const;
    Status add_segment(const Allocation& planned, bool fill);

    const WalHead& head() const { return head_; }
    uint64_t last_synced() const { return synced_; }
    uint64_t live_bytes() const;
    // Segments that could still be taken, and how many of them batches of these sizes would need.
    uint64_t free_segments() const;
    uint64_t segments_needed(const std::vector<uint64_t>& batch_sizes) const;
    uint64_t segment_size() const { return segment_size_; }
    uint64_t allocated_bytes() const { return slots_.size() * segment_size_; }
    static uint64_t batch_bytes(uint64_t record_bytes, uint64_t images);

private:
    struct Slot {
        std::unique_ptr<File> file;
        bool live = false;
        uint64_t last_number = 0;  // of the batches in it
        uint32_t live_from = 0;    // what stands before it was cut
        ZeroAhead zero_ahead = ZeroAhead(UINT64_MAX);
    };

    std::string slot_path(size_t slot) const;
    uint64_t ready() const;
    Result<size_t> make_slot(bool fill);
    Status fill_slot(File& file, bool fill);
    Result<size_t> search(WalPlace place, MutableView into);
    Result<std::optional<WalBatch>> read_batch(WalPlace place);
    Result<std::optional<WalBatch>> next_batch(const WalHead& head);
    Status search_claims(const std::vector<WalBatch>& chain, uint64_t* synced_upto);
    Status take_segment();

    FileSystem& fs_;
    const std::string dir_;
    const uint64_t uuid_;
    const uint64_t segment_size_;
    const uint64_t max_size_;
    std::vector<Slot> slots_;
    WalHead head_;
    bool started_ = false;  // head_.place is in a live segment
    uint64_t synced_ = 0;
    std::set<uint32_t> unsynced_slots_;
    std::set<std::pair<uint32_t, uint32_t>> unreadable_;  // places where the search met nothing
};

}  // namespace lumeofs::store
