// SPDX-License-Identifier: Apache-2.0
// Chunk: what is in memory of a chunk that is in use. Chunks that are not are an Entry only and are
// loaded from the index on demand; so are the pages of their block tables.
//
// The newest state of a block is its *overlay* image in the log if it has one, else what the page
// says: a checksum and (by its unit) a place at home, or a hole. The undo list holds, per block
// that a record after the commit point has changed, what it was before, for read(committed).
// Runs of holes that a stream has filled are listed in `fresh` instead.
// single-thread: the chunkd loop; changed by Disk only.
#pragma once

#include <array>
#include <deque>
#include <map>
#include <memory>
#include <set>
#include <vector>

#include "chunkd/store/files/byte_codec.h"
#include "chunkd/store/files/geometry.h"
#include "chunkd/store/files/index_format.h"
#include "chunkd/store/files/log_record.h"
#include "chunkd/store/files/wal_format.h"
#include "chunkd/store/types.h"
#include "common/base/checksum.h"
#include "common/base/result.h"

namespace lumeofs::store {

inline constexpr uint64_t kHole = 0;                 // as a stored checksum
inline constexpr uint64_t kReserved = 2;             // a hole that has home space
inline constexpr uint64_t kUnknownSum = UINT64_MAX;  // its table was lost

inline bool is_hole_sum(uint64_t sum) { return sum == kHole || sum == kReserved; }

// The checksum stored for a block; never that of a hole.
inline uint64_t stored_sum(uint64_t plain, ChunkId chunk, uint32_t block) {
    const uint64_t sum = salted(plain, chunk, block);
    return is_hole_sum(sum) ? 1 : sum;
}

// A chunk of one disk. An id may live again after its removal, so what is in the trash has a
// number of its own.
struct ChunkKey {
    uint64_t trash = 0;  // 0 = living
    ChunkId id;
    auto operator<=>(const ChunkKey&) const = default;
};

// One state of one block.
struct Version {
    enum class Kind : uint8_t { hole, home, image, lost };
    Kind kind = Kind::hole;
    uint64_t sum = kHole;     // salted
    uint64_t home_block = 0;  // home
    uint64_t batch = 0;       // image: the log batch that it is in; 0 = only in memory
    WalPlace place;           // image, once the batch was written
    Buffer image;             // image: may be empty when `place` is valid
};

struct Undo {
    WriteName by;  // the record that replaced it
    Version before;
};

// Blocks up to `end` that were holes without undo until the record `by` filled them.
struct FreshRun {
    uint32_t end = 0;
    WriteName by;
};

// Table of 512 blocks. Vectors end at the last entry that is not empty.
class Page {
public:
    uint64_t sum(uint32_t block) const { return block < sums_.size() ? sums_[block] : kHole; }
    uint32_t unit(uint32_t unit) const { return unit < units_.size() ? units_[unit] : kNoUnit; }
    void set_sum(uint32_t block, uint64_t sum);
    void set_sums(uint32_t first, std::span<const uint64_t> sums);  // none of a hole
    void set_unit(uint32_t unit, uint32_t home_unit);
    const std::vector<uint64_t>& sums() const { return sums_; }
    const std::vector<uint32_t>& units() const { return units_; }
    size_t memory() const { return sizeof *this + sums_.capacity() * 8 + units_.capacity() * 4; }

    Bytes encode(uint32_t number, uint64_t trash) const;
    static Result<std::unique_ptr<Page>> decode(View body, uint32_t number);
    // The table could not be read: each block has a checksum that nothing has, and no place.
    static std::unique_ptr<Page> lost(uint32_t blocks);

private:
    std::vector<uint64_t> sums_;
    std::vector<uint32_t> units_;
};

// A chunk's entry in the directory of the index.
struct Summary {
    Epoch epoch;
    WriteName applied;
    uint64_t length = 0;
    Nanos removed_at = 0;
    uint32_t used_units = 0;
    uint32_t whole_after = 0;
    bool in_doubt = false;
    Lineage lineage = {};
};

struct Chunk {
    explicit Chunk(ChunkId id) { meta.chunk = id; }

    ChunkMeta meta;
    uint64_t trash = 0;        // 0 = live, else its number in the trash
    uint32_t whole_after = 0;  // so many losses of the disk; it is in doubt if there were more
    Nanos removed_at = 0;
    uint32_t used_units = 0;
    std::deque<InDoubt> in_doubt;
    std::vector<SessionWrites> sessions;

    std::array<std::unique_ptr<Page>, kPagesPerChunk> pages;
    std::array<IndexPlace, kPagesPerChunk> page_at{};
    // Blocks of each page that take space, if they were counted since that changed.
    std::array<std::optional<uint16_t>, kPagesPerChunk> counted{};
    uint32_t dirty_pages = 0;  // bit per page; set bits are loaded
    bool meta_dirty = false;
    // Units whose images have gone home since the last index: a replay would write to them again.
    std::set<uint32_t> carried;
    std::map<uint32_t, Version> overlay;

    // Per block, oldest first; undo_log says in order of records which blocks have one.
    std::map<uint32_t, std::vector<Undo>> undo;
    std::deque<std::pair<WriteName, std::vector<uint32_t>>> undo_log;
    // By first block, and older than any entry of `undo`. A stream needs one for each write.
    std::map<uint32_t, FreshRun> fresh;
    uint64_t tracking = 0;  // ChunkStore::tracking_period()
    std::map<uint32_t, WriteName> touched;
    bool is_touched_after(uint32_t block, const WriteName& name) const {
        const auto found = touched.find(block);
        return found != touched.end() && found->second > name;
    }

    ChunkKey key() const { return {trash, meta.chunk}; }
    Summary summary() const;
    ChunkId salt() const { return meta.lineage.family ? meta.lineage.family : meta.chunk; }
    bool has_tables(uint32_t first_block, uint32_t end_block) const;  // in memory
    // Does what the record says; returns the home units that are free then. `images`: one for each
    // image block of the record. `redo`: it may have been done before (chunk_apply.cc).
    std::vector<uint32_t> apply(const LogRecord& record, std::vector<Version> images, bool redo);

    // The page must be loaded or never have existed.
    const Page* page_of(uint32_t block) const { return pages[block / kBlocksPerPage].get(); }
    Page& make_page(uint32_t number);
    uint64_t home_sum(uint32_t block) const;
    uint32_t unit_of(uint32_t chunk_unit) const;
    void set_home_sum(uint32_t block, uint64_t sum);
    void set_unit(uint32_t chunk_unit, uint32_t home_unit);
    // State now, without the image's bytes copied.
    Version newest(uint32_t block) const;
    Version committed(uint32_t block) const;
    std::vector<uint64_t> newest_sums(uint32_t first, uint32_t count) const;
    bool is_hole(uint32_t block) const;
    bool has_image_in(uint32_t chunk_unit) const;
    bool takes_space(uint32_t block) const;      // data, or a reserved hole
    uint16_t count_blocks(uint32_t page) const;  // that do
    // Number of blocks after the last page that can hold anything.
    uint32_t end_block() const;

    bool dirty() const { return meta_dirty || dirty_pages != 0 || !overlay.empty(); }
    // Nothing here that is not in the index too.
    bool evictable() const {
        return !dirty() && undo.empty() && fresh.empty() && in_doubt.empty() && !tracking;
    }

    void remember_undo(uint32_t block, const WriteName& by, std::vector<uint32_t>& blocks);
    void forget_undo(uint32_t block);
    bool has_undo_in(uint32_t first, uint32_t end) const;
    void advance_commit(const WriteName& point);
    void note_session(SessionId session, uint64_t write_no, uint64_t lowest);
    size_t memory() const;
};

// The part of every chunk that stays in memory.
struct Entry {
    IndexPlace meta_at;            // bytes 0: never written to the index
    Summary last;                  // as it was when the chunk left memory
    std::unique_ptr<Chunk> chunk;  // if in use

    Summary summary() const { return chunk ? chunk->summary() : last; }
};

void put_entry(ByteWriter& out, const ChunkKey& key, const Entry& entry);
Entry get_entry(ByteReader& in, ChunkKey* key);
Bytes encode_meta(const Chunk& chunk);
Result<std::unique_ptr<Chunk>> decode_meta(View body, ChunkId id);

}  // namespace lumeofs::store
