// SPDX-License-Identifier: Apache-2.0
// Requests that wait for a disk, a relayed payload or a write slot before they reach their chunk's
// state machine. Their memory is bounded, and messages of other chunkds keep their order per chunk.
// single-thread: the chunkd loop.
#pragma once

#include <deque>
#include <map>

#include "chunkd/replication/base/context.h"
#include "common/base/lifetime.h"

namespace lumeofs::replication {

class Inbox {
public:
    // Returns true when it is done. Otherwise it must arrange for `retry` to run later.
    using Attempt = std::function<bool(const Task& retry)>;

    // An owner with few requests still gets in when others have filled it.
    bool is_full(uint64_t owner = 0) const;
    bool empty() const { return bytes_ == 0; }
    // Both make the first attempt at once if they can.
    void run(uint64_t payload_bytes, Attempt attempt, uint64_t owner = 0);
    void run_in_order(ChunkId chunk, uint64_t payload_bytes, Attempt attempt);

private:
    static constexpr uint64_t kBytesMax = uint64_t{256} << 20;
    static constexpr uint64_t kBytesPerOwnerMin = uint64_t{8} << 20;
    static constexpr uint64_t kBytesPerRequest = 8192;
    struct Request {
        uint64_t bytes = 0;
        Attempt attempt;
        uint64_t owner = 0;
    };

    void try_once(const std::shared_ptr<Request>& request);
    void try_next(ChunkId chunk);

    uint64_t bytes_ = 0;
    std::map<uint64_t, uint64_t> bytes_by_owner_;
    std::map<ChunkId, std::deque<Request>> ordered_;
    Lifetime lifetime_;
};

}  // namespace lumeofs::replication
