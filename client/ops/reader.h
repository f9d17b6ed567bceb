// SPDX-License-Identifier: Apache-2.0
// Reader: read. Under a lease: our own changes first, then blocks read ahead, then the disk cache,
// then the chunkds. Without one: a fresh layout from the leader serves this one read, and nothing
// is kept [8].
// single-thread: the loop.
#pragma once

#include <map>
#include <vector>

#include "client/coherence/leases.h"
#include "client/rpc/chunk_client.h"
#include "client/rpc/meta_client.h"

namespace lumeofs::client {

class DiskCache;
struct CacheKey;

class Reader {
public:
    // As the arguments of ChunkClient::read.
    struct ChunkRead {
        InodePtr inode;
        uint32_t user = 0;
        ChunkPtr chunk;
        DataRange range;  // of the file
        Done<Buffer> done;
        std::function<bool()> wanted;
        std::function<bool()> cancelled = {};
    };

    Reader(MetaClient& meta, ChunkClient& chunks, Leases& leases, const ClientOptions& options);
    ~Reader();
    // If the options name one. Its workers post to `loop` from their threads.
    void open_disk_cache(Loop& loop, Prng random);

    void read(const Caller& caller, const HandlePtr& file, DataRange range, Done<ReadData> done);
    // Learns the chunks of the range, and of some beyond; they are kept as long as the lease.
    void need_layout(const Caller& caller, const InodePtr& inode, DataRange range, StatusDone done);
    // Leases count again, or have ended: goes on with the reads that wait for that.
    void resume();
    void prefetch(const InodePtr& inode, uint64_t from, uint64_t to, const ReaderId& reader = {});
    // From the disk cache, or else from the chunkds and into that cache.
    void read_chunk(ChunkRead read);
    DiskCache* disk_cache() const { return disk_cache_.get(); }  // null: there is none
    std::optional<CacheKey> key_at(const Inode& inode, uint64_t offset) const;

    std::function<void(Handle&, uint64_t bytes)> on_read;  // that a program asks for

private:
    struct Read;   // one read, over all its attempts
    struct Parts;  // what an attempt has gathered
    using ReadPtr = std::shared_ptr<Read>;

    void attempt(const ReadPtr& read);
    void read_leased(const ReadPtr& read, Done<ReadData> done);
    void read_ahead(const Read& read, uint64_t end);
    void read_unleased(const ReadPtr& read, Done<ReadData> done);
    void read_chunks(Read& read,
                     uint64_t size,
                     ReadCache* cache,  // may be null
                     const std::map<uint32_t, ChunkPtr>& chunks,
                     Done<ReadData> done);
    std::optional<CacheKey> key_of(const ChunkRead& read) const;
    void ask_chunkds(ChunkRead read);

    MetaClient& meta_;
    ChunkClient& chunks_;
    Leases& leases_;
    const uint64_t window_max_;
    const DiskCacheOptions& cache_options_;
    std::unique_ptr<DiskCache> disk_cache_;
    std::vector<Task> stalled_;
};

}  // namespace lumeofs::client
