// SPDX-License-Identifier: Apache-2.0
// Holes: where a file has none of its data. Only the chunkds know that to the block: lseek asks
// them, and so does a truncate that cuts a chunk with holes, for st_blocks.
// Under a lease, seeks use the known layout and keep the answers in Inode::extents.
// single-thread: the loop.
#pragma once

#include "client/coherence/flusher.h"
#include "client/coherence/pages.h"
#include "client/ops/attributes.h"
#include "client/rpc/chunk_client.h"
#include "client/rpc/meta_client.h"

namespace lumeofs::client {

class Holes {
public:
    Holes(OwnLoop& loop,
          MetaClient& meta,
          ChunkClient& chunks,
          Inodes& inodes,
          Flusher& flusher,
          Pages& pages,
          Attributes& attributes)
        : loop_(loop),
          meta_(meta),
          chunks_(chunks),
          inodes_(inodes),
          flusher_(flusher),
          pages_(pages),
          attributes_(attributes) {}

    void lseek(const Caller& caller,
               const HandlePtr& file,
               uint64_t offset,
               Seek what,
               Done<uint64_t> done);
    // Adds to `cut` how many blocks it leaves. If the chunkds do not say so soon, metad takes the
    // most that can be left.
    using Counted = std::function<void(const SetAttrs&)>;
    void count_left(const Caller& caller, InodeId ino, const SetAttrs& cut, const Counted& done);

private:
    struct Window;
    // A search asks about its near surroundings first, and widens with each answer that does not
    // end it. So it costs in proportion to the distance that it moves, not to the file's size.
    struct Search {
        Seek what = Seek::data;
        uint64_t chunks = 4;       // of the next question to the leader
        uint64_t bytes = 1 << 20;  // of the next one to a chunkd
        bool is_layout_stale = false;
    };

    bool may_cache(const Inode& inode) const;
    void seek_from(const Caller& caller,
                   const HandlePtr& file,
                   uint64_t offset,
                   Search search,
                   Done<uint64_t> done);
    void seek_in(const Caller& caller,
                 const HandlePtr& file,
                 uint64_t offset,
                 Search search,
                 const std::shared_ptr<const Window>& window,
                 Done<uint64_t> done);
    void count_in(const wire::ChunkGrantT& grant, const SetAttrs& cut, const Counted& done);

    OwnLoop& loop_;
    MetaClient& meta_;
    ChunkClient& chunks_;
    Inodes& inodes_;
    Flusher& flusher_;
    Pages& pages_;
    Attributes& attributes_;
};

}  // namespace lumeofs::client
