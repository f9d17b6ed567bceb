// SPDX-License-Identifier: Apache-2.0
// Admission: one change to the blocks of a chunk, from its first check until it goes into the log.
// All that can be refused is refused here, before anything happened.
//
// Whole blocks of units that hold no data yet go straight there if enough of them follow each other
// (direct); all other blocks go into the log as images, built from a verified old block where only
// a part of it changes [15]. Home space for all of them is taken now [20]; a change that comes to
// nothing gives it back. Crash argument: direct writes go only to units that no index on disk, no
// record in the log and no undecided write names: units just taken, or fresh out of limbo.
//
// A clone shares whole units of its origin that are at home, and that no replay will write to. No
// image ever lies over a shared unit: a change of all of it takes a new one, and before a change of
// a part the chunk moves out, by a record of its own with images of the unit's blocks.
// single-thread: the chunkd loop.
#pragma once

#include <map>
#include <vector>

#include "chunkd/store/chunks/blocks.h"
#include "chunkd/store/chunks/chunk_table.h"
#include "chunkd/store/files/home.h"

namespace lumeofs::store {

// The bounds of a record, and its payload: payload.plain is filled, or compared with the bytes
// unless the caller did.
Status check_record(const WriteRecord& record, Payload& payload);
Status check_name(const Chunk& chunk, const WriteRecord& record);
// Blocks that were read elsewhere.
Status check_copy(const BlockData& blocks, uint64_t length);

class Admission {
public:
    Admission(Chunk& chunk,
              Health& health,
              ChunkTable& chunks,
              Blocks& blocks,
              Home& home,
              uint64_t direct_min)
        : chunk_(chunk),
          health_(health),
          chunks_(chunks),
          blocks_(blocks),
          home_(home),
          direct_min_(direct_min) {}
    ~Admission();
    Admission(const Admission&) = delete;
    Admission& operator=(const Admission&) = delete;

    // One of these three, once. Numbers of old blocks that must be merged and do not verify are
    // added to *bad.
    Status plan(const WriteRecord& record, const Payload& payload, std::vector<uint32_t>* bad);
    // Leaves blocks alone that a write after `as_of` has changed here.
    Status plan_copy(const BlockData& blocks, const WriteName& as_of);
    // Units of the chunk's own for those shared ones; no byte changes.
    Status plan_move_out(const std::vector<uint32_t>& chunk_units);
    // The last step that can fail: from then on the home space is the chunk's.
    Status write_direct(StoreStats& stats);

    Chunk& chunk() { return chunk_; }
    LogRecord& record() { return record_; }  // its runs and units are planned here
    const std::vector<Buffer>& images() const { return images_; }
    std::vector<Version> versions(uint64_t batch) const;  // the images, block by block

private:
    struct DirectWrite {
        uint64_t home_block = 0;
        Buffer data;
    };

    Status plan_data(const WriteRecord& record, const Payload& payload, std::vector<uint32_t>* bad);
    Status plan_clone(const WriteRecord& record, const Payload& payload);
    Status plan_share(const BlockData& blocks, const WriteName& as_of);
    Result<const Chunk*> load_other(ChunkId id, uint32_t first, uint32_t end);  // or null
    bool may_share(const Chunk& origin,
                   uint32_t chunk_unit,
                   const uint64_t* sums,
                   bool salted) const;
    void add_shared(const Chunk& owner, uint32_t chunk_unit, const uint64_t* sums, bool salted);
    Status add_from(const Chunk* origin,
                    uint32_t first,
                    std::span<const uint64_t> sums,
                    bool salted);
    Status add_payload(const Payload& payload,
                       uint32_t payload_first,
                       uint32_t first,
                       uint32_t end,
                       bool deduplicate);
    Status add_deduplicated(uint32_t first, const Buffer& data, const uint64_t* plain);
    Status plan_zero(const WriteRecord& record, std::vector<uint32_t>* bad);
    Status plan_truncate(uint64_t length, const Payload& payload, std::vector<uint32_t>* bad);
    Status merge(
        uint32_t block, uint32_t from, View bytes, uint32_t zeros, std::vector<uint32_t>* bad);
    Status add_blocks(uint32_t first, const Buffer& data, const uint64_t* plain);
    Status add_images(uint32_t first, const Buffer& data, const uint64_t* plain);
    Status add_lost(uint32_t first, const Buffer& zeros, const uint64_t* stored);
    Status add_direct(uint32_t first, const Buffer& data, const uint64_t* plain);
    void add_run(RunKind kind, uint32_t first, const Buffer& data, const uint64_t* plain);
    void add_hole(uint32_t first, uint32_t end);
    Status add_reserved(uint32_t first, uint32_t end);
    bool may_move(uint32_t chunk_unit) const;
    bool homeless(uint32_t chunk_unit) const;
    Status take_units(uint32_t first_block, uint32_t end_block, bool direct);

    Chunk& chunk_;
    Health& health_;
    ChunkTable& chunks_;
    Blocks& blocks_;
    Home& home_;
    uint64_t direct_min_;
    bool replaces_bad_ = false;  // BlockData::replaces_bad
    LogRecord record_;
    std::vector<Buffer> images_;
    std::vector<DirectWrite> direct_;
    std::vector<uint32_t> shared_;        // home units
    std::map<uint32_t, uint32_t> taken_;  // chunk unit -> home unit
};

}  // namespace lumeofs::store
