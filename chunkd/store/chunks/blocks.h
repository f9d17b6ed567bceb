// SPDX-License-Identifier: Apache-2.0
// Blocks: the bytes of blocks, wherever they stand: in the log, at home, or in memory. Nothing
// that was not verified on this very read leaves through read() (I11).
//
// A block that the disk cannot read is one that does not verify: repair writes it again, which
// mends a bad sector. A disk with very many of them is taken out.
// single-thread: the chunkd loop.
#pragma once

#include <set>
#include <utility>
#include <vector>

#include "chunkd/store/chunks/bad_blocks.h"
#include "chunkd/store/chunks/block_cache.h"
#include "chunkd/store/chunks/chunk.h"
#include "chunkd/store/chunks/health.h"
#include "chunkd/store/files/home.h"
#include "chunkd/store/files/wal.h"

namespace lumeofs::store {

class Blocks {
public:
    Blocks(Health& health, const Wal& wal, Home& home, BadBlocks& bad, uint64_t cache_bytes)
        : health_(health), wal_(wal), home_(home), bad_(bad), cache_(cache_bytes) {}

    // Blocks from `first` on, as many as `out` has room for; their pages are loaded. The numbers of
    // those that do not verify are added to *bad (may be null) and their bytes are zeros; the
    // status is then `corrupt`. `facts`: gets checksums and holes. busy: as ChunkStore::read.
    Status read(const Chunk& chunk,
                uint32_t first,
                ReadView view,
                MutableView out,
                std::vector<uint32_t>* bad,
                BlockData* facts = nullptr);
    // Instead of read(), for fetched blocks with precomputed checksums. False: read() must decide.
    static bool verify_fetched(const Chunk& chunk, ReadView view, BlockData* blocks);
    // While on, read() asks the disk for what is in the cache too.
    void bypass_cache(bool on) { bypass_cache_ = on; }

    // The ranges that read() needs from the disk, and the same for read_unverified().
    void add_ranges(const Chunk& chunk,
                    uint32_t first,
                    uint32_t end,
                    ReadView view,
                    std::vector<FileRange>& ranges) const;
    void add_range(const Version& version, std::vector<FileRange>& ranges) const;

    // With no check at all. A version at home may be the first of several that follow each other.
    Status read_unverified(const Version& version, MutableView out);
    // False: it does not verify.
    Result<bool> read_one(const Chunk& chunk,
                          uint32_t block,
                          const Version& version,
                          MutableView out);
    // The newest image of a block as it is; if it does not verify, that is noted.
    Status read_as_is(const Chunk& chunk, uint32_t block, MutableView out);
    Status write_home(uint64_t home_block, const Buffer& data);
    void keep(uint64_t home_block, const Buffer& data) { cache_.insert(home_block, data); }

private:
    bool take_cached(const Chunk& chunk, uint32_t block, const Version& version, MutableView out);
    Status fetch(const Chunk& chunk,
                 uint32_t first,
                 std::vector<Version>& versions,
                 MutableView out);

    Health& health_;
    const Wal& wal_;
    Home& home_;
    BadBlocks& bad_;
    BlockCache cache_;
    bool bypass_cache_ = false;
    std::set<std::pair<ChunkId, uint32_t>> unreadable_;  // met since the start
};

}  // namespace lumeofs::store
