// SPDX-License-Identifier: Apache-2.0
// Reader: read. Under a lease: our own changes first, then blocks read ahead, then the chunkds.
// Without one: a fresh layout from the leader serves this one read, and nothing is kept [8].
// single-thread: the loop.
#pragma once

#include <map>
#include <vector>

#include "client/coherence/leases.h"
#include "client/rpc/chunk_client.h"
#include "client/rpc/meta_client.h"

namespace lumeofs::client {

class Reader {
public:
    Reader(MetaClient& meta, ChunkClient& chunks, Leases& leases, const ClientOptions& options);

    void read(const Caller& caller, const HandlePtr& file, DataRange range, Done<ReadData> done);
    // Learns the chunks of the range, and of some beyond; they are kept as long as the lease.
    void need_layout(const Caller& caller, const InodePtr& inode, DataRange range, StatusDone done);
    // Leases count again, or have ended: goes on with the reads that wait for that.
    void resume();
    void prefetch(const InodePtr& inode, uint64_t from, uint64_t to, const ReaderId& reader = {});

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

    MetaClient& meta_;
    ChunkClient& chunks_;
    Leases& leases_;
    const uint64_t window_max_;
    std::vector<Task> stalled_;
};

}  // namespace lumeofs::client
