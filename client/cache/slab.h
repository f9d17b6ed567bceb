// SPDX-License-Identifier: Apache-2.0
// Slab: one pair of files of the disk cache. Both only grow, until they are removed together.
//
//   NNN.data   Records, each at a multiple of 64 bytes. A record is a range of a chunk, cut into
//              blocks of 4 KiB, of which the last may be shorter. Each block is followed by a
//              checksum (8 bytes) of its bytes, its offset in the chunk and its key.
//   NNN.index  Rows of 24 bytes: key name (8), offset, length, place, and a checksum (4 each).
//              A row of length 0 withdraws the earlier one with that key, offset and place.
//
// Numbers are little-endian. A block verifies only as the bytes that its key and offset stand for,
// and those never change. So any mixture of old, new and damaged contents is safe: nothing is
// synced, and there is no recovery. Another format needs only another kSlabFormat.
//
// Blocking. read() is thread-safe; the other calls take turns.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "client/cache/extent_index.h"
#include "common/env/file_system.h"

namespace lumeofs::client {

// Two independent hashes of an identity. A wrong hit needs a collision of both.
struct CacheKey {
    uint64_t name = 0;  // for the index
    uint64_t seal = 0;  // for the checksums

    static CacheKey of(View identity);
    bool operator==(const CacheKey&) const = default;
};

struct CacheRecord {
    CacheKey key;
    uint64_t offset = 0;  // in the chunk
    Buffer data;
};

class Slab {
public:
    static constexpr uint64_t kBytesMax = uint64_t{128} << 30;
    static constexpr uint64_t kRecordMax = uint64_t{1} << 20;

    // Data beyond `bytes_max` is cut off.
    static Result<std::shared_ptr<Slab>> open(FileSystem& files,
                                              const std::string& dir,
                                              uint32_t slot,
                                              uint64_t bytes_max);
    static Result<std::shared_ptr<Slab>> create(FileSystem& files,
                                                const std::string& dir,
                                                uint32_t slot);
    static void remove(FileSystem& files, const std::string& dir, uint32_t slot);
    static uint64_t space_for(uint64_t record_length);  // in both files

    // Returns the extents of the records.
    Result<std::vector<CachedExtent>> append(const std::vector<CacheRecord>& records,
                                             const std::vector<CachedExtent>& withdrawn);
    // Leaves out the rows that are damaged, or name data that is not there.
    Result<std::vector<CachedExtent>> read_rows(uint64_t first, uint64_t count);
    // Errc::corrupt: the slab does not have these bytes. `into` has the piece's length.
    Status read(const CacheKey& key, const ExtentIndex::Piece& piece, MutableView into);

    uint64_t rows() const { return rows_; }
    uint64_t bytes() const;  // of both files

private:
    std::unique_ptr<File> data_;
    std::unique_ptr<File> index_;
    uint64_t end_ = 0;  // of the data
    uint64_t rows_ = 0;
};

}  // namespace lumeofs::client
