// SPDX-License-Identifier: Apache-2.0
// Allocation: the pieces of one file that wait for the leader to grant their chunk. They count as
// in flight for the write buffer. Meanwhile, those of a new file can go to a spare chunk (I33).
// Pure; guarded by its inode.
#pragma once

#include <utility>
#include <vector>

#include "client/inode/write_buffer.h"
#include "client/rpc/chunk_client.h"

namespace lumeofs::client {

// Writes to a spare chunk that the leader has not yet given to the file.
struct EarlyWrites {
    struct Answered {
        WriteBuffer::Piece piece;
        Result<WriteName> reached;
    };

    ChunkPtr chunk;  // null: there are none
    std::vector<Answered> answered;
};

class Allocation {
public:
    using Piece = WriteBuffer::Piece;

    void park(Piece piece) { parked_.push_back(std::move(piece)); }
    std::vector<Piece> take_parked() { return std::exchange(parked_, {}); }
    void requested() { under_way_ = true; }
    void answered() { under_way_ = false; }

    void use_spare(ChunkPtr chunk) { early_.chunk = std::move(chunk); }
    void spare_written(EarlyWrites::Answered write) { early_.answered.push_back(std::move(write)); }
    EarlyWrites end_spare() { return std::exchange(early_, {}); }

    // Returns all pieces that wait here. A request stays under way.
    std::vector<Piece> cancel() {
        std::vector<Piece> pieces = take_parked();
        for (const EarlyWrites::Answered& one : end_spare().answered) pieces.push_back(one.piece);
        return pieces;
    }

    bool under_way() const { return under_way_; }
    const std::vector<Piece>& parked() const { return parked_; }
    const ChunkPtr& spare() const { return early_.chunk; }

private:
    std::vector<Piece> parked_;
    EarlyWrites early_;
    bool under_way_ = false;
};

}  // namespace lumeofs::client
