// SPDX-License-Identifier: Apache-2.0
// WrittenChunks: the chunks of one file that were written since a commit named them. Metad must
// learn within kDirtyAgeMax how far each has got, to tell later whether its replicas are complete.
// Pure; guarded by its inode.
#pragma once

#include <map>
#include <vector>

#include "client/rpc/chunk_client.h"
#include "common/wire/messages.h"

namespace lumeofs::client {

class WrittenChunks {
public:
    void reached(ChunkRef& chunk, const WriteName& name);  // a write has ended
    void put(wire::CommitWriteT* commit, size_t most) const;
    // Metad has these. Writes that ended while the commit was under way go with the next.
    void told(const wire::CommitWriteT& commit);
    // Metad has refused a commit because one of these chunks has lost our writes; it does not say
    // which. Later writes count. False: that was not the cause.
    bool refused(const std::vector<wire::ChunkWritten>& written);
    void clear() { chunks_.clear(); }

    size_t size() const { return chunks_.size(); }
    bool has_new() const;           // metad does not know yet that it holds data
    uint64_t untold_bytes() const;  // that they take beyond those that metad counts

private:
    struct Reach {
        // Later than any write: metad has refused the older ones, and there are none since.
        static constexpr Epoch kNoneCounts{UINT64_MAX};

        bool first = false;
        Epoch since;  // of the oldest write that counts
        WriteName reached;
        uint32_t blocks = 0, blocks_told = 0;
    };

    std::map<uint64_t, Reach> chunks_;  // by id
};

}  // namespace lumeofs::client
