// SPDX-License-Identifier: Apache-2.0
// Origin: the bytes that a chunk stands for before it is cloned. The one place that knows where
// they come from.
//
// The origin's members are asked as a client asks them, this node first. So each answer is verified
// and decided, whatever is in doubt, lost or being repaired there. Metad names the members in the
// same answer in which it says that our chunk still has this origin: the origin is frozen then, and
// whoever opens it later leaves a mark that makes this grant void.
// single-thread: the chunkd loop. Of one Primaryship; questions under way outlive that.
#pragma once

#include <memory>
#include <optional>
#include <vector>

#include "chunkd/replication/base/context.h"

namespace lumeofs::replication {

class Origin : public std::enable_shared_from_this<Origin> {
public:
    Origin(ReplicaHost& host, ChunkId chunk, const Configuration& config)
        : host_(host), chunk_(chunk), origin_(config.origin), length_(config.origin_to) {}

    struct Question {
        uint64_t offset = 0;
        uint64_t length = 0;
        bool extents = false;  // ranges instead of bytes
        bool reserved_too = false;
        bool settled = true;  // no undecided write may change the answer later
        bool salted = false;  // stored checksums instead of bytes; opnotsupp for a coded origin
    };
    // Each member is tried once. The answer ends where the view of the origin does. Errors: nodata
    // (lost), corrupt (on every member), nospc (it cannot be settled), else unavailable.
    void ask(Question question, ChunkAnswer answer);

private:
    struct Round;
    using RoundPtr = std::shared_ptr<Round>;

    void ask_metad();
    void told(const Result<wire::ConfigReplyT>& reply);
    void begin(const RoundPtr& round);
    void ask_next(const RoundPtr& round);
    void note_primary(const wire::ChunkGrantT& grant, Errc errc);
    void answered(const RoundPtr& round, NodeId node, wire::ChunkReplyT reply, Buffer payload);

    ReplicaHost& host_;
    const ChunkId chunk_;
    const ChunkId origin_;
    const uint64_t length_;
    std::optional<wire::ChunkGrantT> grant_;
    Nanos primary_failing_since_ = 0;
    bool has_failed_ = false;        // a whole round, since the last answer
    NodeId last_good_, failed_;      // is asked first
    std::vector<RoundPtr> waiting_;  // for metad
};

}  // namespace lumeofs::replication
