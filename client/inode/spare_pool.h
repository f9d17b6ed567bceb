// SPDX-License-Identifier: Apache-2.0
// SparePool: the spare chunks that this mount holds (metad/namespace/files/spare_chunks.h), and
// when it asks for more. Only a series of new files that programs wait for gets any. Pure.
#pragma once

#include <deque>
#include <optional>

#include "client/inode/held.h"

namespace lumeofs::client {

class SparePool {
public:
    // A program waits for a new file's first chunk. Null: there is no spare. Each is given once.
    ChunkPtr take(Nanos now, uint64_t session);
    // How many spares the same Allocate is to ask for. Unless 0, add() must follow.
    uint32_t ask();
    void add(const Layout::Grants& grants);
    void clear() { spares_.clear(); }

private:
    struct Spare {
        ChunkPtr chunk;
        Nanos asked_at = 0;
    };

    std::deque<Spare> spares_;  // oldest first
    std::optional<Nanos> taken_at_;
    std::optional<Nanos> asking_since_;
    bool in_series_ = false;
};

}  // namespace lumeofs::client
