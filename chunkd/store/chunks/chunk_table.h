// SPDX-License-Identifier: Apache-2.0
// ChunkTable: the chunks of one disk, living or in the trash, and their part of the index.
//
// Of every chunk an Entry is in memory. The rest, a Chunk and the pages of its block table, is
// loaded from the index when it is needed. It leaves memory again only when the index has all of
// it: a chunk that differs is dirty until the next checkpoint has appended it.
// single-thread: the chunkd loop.
#pragma once

#include <deque>
#include <map>
#include <set>
#include <tuple>
#include <vector>

#include "chunkd/store/chunks/chunk.h"
#include "chunkd/store/chunks/health.h"
#include "chunkd/store/files/index_log.h"

namespace lumeofs::store {

// ChunkTable is large on purpose: all of its methods work on the same two maps of entries.
class ChunkTable {
public:
    ChunkTable(Health& health, IndexLog& index, uint64_t cache_bytes)
        : health_(health), index_(index), cache_bytes_(cache_bytes) {}

    // --- one chunk ------------------------------------------------------------------------------
    bool has(const ChunkKey& key) const { return find(key) != nullptr; }
    // not_found: also if a living chunk's metadata does not verify. corrupt: the same in the trash.
    Result<Chunk*> load(const ChunkKey& key);
    Status load_pages(Chunk& chunk, uint32_t first_block, uint32_t end_block);
    Result<uint32_t> used_blocks(ChunkId id);
    // The ranges that load() would read, or else load_pages().
    std::vector<FileRange> unloaded(const ChunkKey& key,
                                    uint32_t first_block,
                                    uint32_t end_block) const;
    Chunk* in_memory(const ChunkKey& key);  // or null
    Chunk* create(ChunkId id, Epoch epoch, const Lineage& lineage);
    // A bounded number of living chunks of its family: those most likely to have its blocks below
    // byte `end`. The chunk itself need not be here.
    std::vector<ChunkId> relatives(ChunkId id, const Lineage& lineage, uint64_t end) const;
    // With kGroupBranch, it joins a group until the next restart (sharing.h).
    void add_to_family(ChunkId id, const Lineage& lineage);
    static constexpr uint64_t kGroupBranch = UINT64_MAX;
    void mark_dirty(const Chunk& chunk) { dirty_.insert(chunk.key()); }
    // The log will hold these images; their bytes stay in memory while there is room.
    void keep_images(const Chunk& chunk, const Run& run, uint64_t batch);
    void note_logged(uint64_t batch) { logged_ = batch; }  // later images are only in memory

    // --- moves between disks (chunk_move.h) -----------------------------------------------------
    // A hidden chunk is left out of all lists and counts. It is arriving here, or has left.
    bool shows(const ChunkKey& key) const;  // false also for an unfinished copy in the trash
    void set_hidden(ChunkId id, bool hidden);
    const std::set<ChunkId>& hidden() const { return hidden_; }
    void hide_unfinished();  // at startup
    // relatives() of `id` includes these, until the next call.
    void suggest_relatives(ChunkId id, std::vector<ChunkId> others);

    // --- trash ----------------------------------------------------------------------------------
    uint64_t next_trash() const { return next_trash_; }
    std::vector<uint64_t> numbers_in_trash(ChunkId id) const;     // looks at all that are there
    void move_to_trash(ChunkId id, uint64_t number, Nanos wall);  // it must be in memory
    void take_from_trash(const ChunkKey& key);                    // likewise; see remains.h
    std::vector<ChunkKey> removed_before(Nanos before, Nanos now, uint32_t max) const;
    const std::map<ChunkKey, Entry>& trash() const { return trash_; }  // oldest first
    // Returns the home units that it had.
    Result<std::vector<uint32_t>> purge(const ChunkKey& key);
    void forget(const ChunkKey& key);  // as if it had never been here

    // --- all of them ----------------------------------------------------------------------------
    uint64_t living() const { return living_.size() - hidden_.size(); }
    uint64_t in_trash() const { return trash_.size(); }
    void list(ChunkId after, uint32_t max, std::vector<ChunkListing>& out) const;
    void list_in_doubt(std::vector<ChunkId>& out) const;
    void list_trash(uint32_t max, std::vector<TrashEntry>& out) const;
    std::vector<ChunkKey> keys() const;
    std::map<ChunkKey, Summary> summaries(const ChunkKey& after, size_t max) const;
    const std::set<ChunkKey>& dirty() const { return dirty_; }
    std::vector<Chunk*> in_memory();
    void forget_session(ChunkId id, SessionId session);
    Doubt doubt(ChunkId id) const;
    // So often this disk has lost what was synced; copies that are not known to be whole since
    // then are in doubt.
    uint32_t losses() const { return losses_; }
    void note_loss() { ++losses_; }
    bool lost_pages() const { return lost_pages_; }  // since this start

    // Lets go of what the index and the log have too, until the rest fits. Images up to `carried`
    // are at home.
    void trim(uint64_t carried = 0);
    uint64_t cached_bytes() const { return cached_bytes_; }

    // --- index ----------------------------------------------------------------------------------
    Status restore(const IndexLog::Record& record);  // directory, meta or gone
    void restore(const IndexCommit& commit);
    // At most so many bytes are appended by the next two.
    uint64_t bytes_of_changes() const;
    uint64_t bytes_of_directory() const { return (living_.size() + trash_.size()) * 120 + 4096; }
    void append_changes();
    void append_directory();
    // Marks what is in force in an index file as changed, so that this checkpoint and the next ones
    // write it elsewhere and the file can go.
    Status move_out_of(uint32_t file);
    Result<std::vector<FileRange>> unloaded_owners(
        uint32_t file);  // that it reads from other files

private:
    using Entries = std::map<ChunkKey, Entry>;
    struct Image {
        ChunkKey key;
        uint32_t block = 0;
        uint64_t batch = 0;
    };
    struct Gone {  // purged, still in the index
        ChunkKey key;
        std::vector<IndexPlace> places;
    };

    const Entry* find(const ChunkKey& key) const;
    Entry* find(const ChunkKey& key);
    void put(const ChunkKey& key, Entry entry);
    void append(Entry& entry);
    Status restore_directory(View body);
    Status move_out(const ChunkKey& key, const IndexLog::Record& record);

    Health& health_;
    IndexLog& index_;
    const uint64_t cache_bytes_;
    Entries living_;
    Entries trash_;
    // (family, branch, chunk) of living chunks. Each is also listed under branch 0.
    std::set<std::tuple<ChunkId, uint64_t, ChunkId>> families_;
    std::map<ChunkId, ChunkId> groups_;  // by chunk; also in families_, as a special branch
    std::set<ChunkId> hidden_;           // of living_
    std::map<ChunkId, std::vector<ChunkId>> suggested_;
    uint64_t next_trash_ = 1;
    std::set<ChunkKey> dirty_;  // differ from the index
    std::vector<Gone> gone_;
    std::deque<ChunkKey> loaded_;  // in order of loading; may name chunks that have left
    std::deque<Image> images_;     // with their bytes, oldest first
    uint64_t loads_ = 0;           // since the last trim
    uint64_t cached_bytes_ = 0;
    uint64_t logged_ = 0;
    uint32_t losses_ = 0;
    bool lost_pages_ = false;
};

}  // namespace lumeofs::store
