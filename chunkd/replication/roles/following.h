// SPDX-License-Identifier: Apache-2.0
// Following: this node as another one's member or joiner: what it does with the messages of the
// chunk's primary.
//
// I8: everything is refused that is not from the newest primaryship that we know of, and nothing is
// applied out of the chain. Our knowledge of that primaryship is one value: a newer one begins with
// an empty one, so that no filling goes on under another primary than the one that began it.
// I9: an answer that a write is here, or a list of those in doubt, leaves when the disk has it.
// single-thread: the chunkd loop.
#pragma once

#include <optional>

#include "chunkd/replication/roles/confirmation.h"

namespace lumeofs::replication {

// A joiner whose primary says nothing for so long asks metad what has become of it.
inline constexpr Nanos kJoinerPatience = 10 * kSecond;

class Following {
public:
    Following(ReplicaHost& host, ChunkReplica& replica, LocalCopy& copy, Confirmation& confirmation)
        : host_(host), replica_(replica), copy_(copy), confirmation_(confirmation) {}

    void on_replicate(NodeId sender,
                      const Configuration& config,
                      const wire::ReplicateT& message,
                      Buffer payload,
                      const PeerAnswer<wire::ReplicaReplyT>& answer);
    void on_gather(NodeId sender,
                   Incarnation incarnation,
                   const Configuration& config,
                   const std::function<void(wire::GatheredChunkT)>& answer);
    void on_compare(NodeId sender,
                    const Configuration& config,
                    const wire::CompareBlocksT& message,
                    const PeerAnswer<wire::CompareReplyT>& answer);
    void on_copy(NodeId sender,
                 const Configuration& config,
                 const wire::CopyBlocksT& message,
                 Buffer payload,
                 const PeerAnswer<wire::ReplicaReplyT>& answer);
    void on_commit_point(NodeId sender, const WriteName& name);

    // The role has changed. A joiner is ticked.
    void enter();
    void tick_joiner(Nanos now);
    void primary_went() { unsure_ = unsure_ || copy_.last_write_at != 0; }
    // The primary went after a write, and has not asked us about this chunk since.
    bool is_unsure() const { return unsure_; }
    // The source of a block repair must have reached this write. None: no repair may run.
    // Once a filling starts, the primary relies on our checksums, and never sends the writes that
    // commit before it has compared them. Only its first write tells us where those end.
    std::optional<WriteName> repair_floor() const;

private:
    struct Followed {
        PrimaryshipName name;
        std::optional<uint64_t> filling;  // as a joiner: the number of the filling that goes on
        std::optional<WriteName> chain_start = {};  // the commit point at its first write
    };

    Status follow(NodeId sender, Incarnation incarnation, const Configuration& config, bool joiner);
    Status apply(const wire::ReplicateT& message, Buffer payload);
    wire::ReplicaReplyT reply(const Status& status) const;
    wire::GatheredChunkT list_in_doubt(const Status& durable, const PrimaryshipName& asker) const;
    wire::CompareReplyT checksums(const Status& durable, uint32_t first, uint32_t count) const;

    ReplicaHost& host_;
    ChunkReplica& replica_;
    LocalCopy& copy_;
    Confirmation& confirmation_;
    Followed followed_;  // the newest
    bool unsure_ = false;
    Nanos heard_at_ = 0;  // or when metad was asked last
};

}  // namespace lumeofs::replication
