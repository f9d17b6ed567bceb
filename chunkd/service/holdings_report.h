// SPDX-License-Identifier: Apache-2.0
// HoldingsReport: tells metad which chunks are here, so that copies that were lost, and copies of
// chunks that were deleted, are found, however they came about.
//
// The report goes through all IDs, in more detail only where metad expects something else
// (common/wire/holdings.h): a digest of whole ranges, which metad has stored; sums over 4,096
// copies, which it must compute; and the IDs. After a start all go by their IDs, with their epochs:
// what was decided while we were away is learnt from the answers. A copy that is in doubt is never
// part of a sum. single-thread: the chunkd loop.
#pragma once

#include <functional>

#include "chunkd/store/chunk_store.h"
#include "common/base/lifetime.h"
#include "common/base/result.h"
#include "common/env/loop.h"
#include "common/wire/holdings.h"
#include "common/wire/messages.h"

namespace lumeofs::chunkd {

// As ChunkStore::list, of one group.
std::vector<store::ChunkListing> copies_of(const store::ChunkStore& store,
                                           uint32_t group,
                                           ChunkId after,
                                           uint32_t most);

class HoldingsReport {
public:
    using Answer = std::function<void(Result<wire::ConfigReplyT>)>;
    struct Needs {
        std::function<void(wire::NodeOpUnion, Nanos, Answer)> call;  // metad, for so long
        std::function<void(const wire::ChunkGrantT&)> adopt;
        std::function<void(ChunkId)> answered_to;  // ids were told up to there; after adopt
    };
    HoldingsReport(Loop& loop, store::ChunkStore& store, NodeId self, uint32_t group, Needs needs)
        : loop_(loop),
          store_(store),
          self_(self),
          group_(group),
          needs_(std::move(needs)),
          timer_(loop) {}

    // From the first id on. `by_id`: all of them, of this start.
    void begin(uint64_t incarnation, bool by_id);
    // For a new leader, to which all chunkds report: each waits for its own moment.
    void begin_staggered();
    void stop();
    Nanos begun_at() const { return begun_at_; }
    bool has_progressed() const { return after_ != ChunkId{}; }

private:
    void next();
    bool has_half_shard(const std::vector<store::ChunkListing>& page) const;
    void sum_ranges(ChunkId from, ChunkId end, wire::RangeDigest held);
    void send_sum();
    void send_digest(ChunkId end, uint32_t count, uint64_t sum, bool of_ranges);
    void send_ids();
    void send(wire::NodeOpUnion op, std::function<void(const wire::ConfigReplyT&)> answered);
    void went_to(ChunkId end);

    Loop& loop_;
    store::ChunkStore& store_;
    const NodeId self_;
    const uint32_t group_;
    Needs needs_;
    uint64_t incarnation_ = 0;
    Nanos begun_at_ = 0;
    ChunkId after_;                         // metad knows of all up to here
    ChunkId ids_to_;                        // from there on up to here it gets the ids
    ChunkId sums_to_;                       // and then sums, up to here
    Lifetime turn_ = Lifetime::inactive();  // of the report in progress
    Timer timer_;
};

}  // namespace lumeofs::chunkd
