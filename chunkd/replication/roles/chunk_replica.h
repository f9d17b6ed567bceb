// SPDX-License-Identifier: Apache-2.0
// ChunkReplica: one chunk on this node and its part in the replication (PacificA).
//
// It owns what belongs to the chunk as long as it is known here: LocalCopy (what the disk has, and
// under which configuration), Confirmation, Following (messages of the chunk's primary) and
// ClientRequests. While this node leads there is a Primaryship, too: a new one for each round.
//
// role_plan.h has the transitions between its roles.
// single-thread: the chunkd loop.
#pragma once

#include <functional>
#include <memory>
#include <utility>

#include "chunkd/replication/copies/local_copy.h"
#include "chunkd/replication/roles/client_requests.h"
#include "chunkd/replication/roles/confirmation.h"
#include "chunkd/replication/roles/following.h"
#include "common/base/lifetime.h"

namespace lumeofs::replication {

class Primaryship;

class ChunkReplica : public SharedLifetime<ChunkReplica> {
public:
    ChunkReplica(ReplicaHost& host, ChunkId chunk);
    ~ChunkReplica();
    ChunkReplica(const ChunkReplica&) = delete;
    ChunkReplica& operator=(const ChunkReplica&) = delete;

    // Takes what the store knows and enters the role. Once, before anything else.
    Status load();
    // Answers everything that waits here with `why`; the object is forgotten afterwards.
    void drop(Errc why);

    // --- configurations: those with a higher epoch are taken over, durably, with their marks;
    // `done` (may be empty) when that is so, at once if there is nothing to do. From metad only:
    // the joiner of the same epoch too.
    void adopt(const Configuration& config, bool from_metad, StatusDone done);
    // A refusal carried a configuration: true if it was newer and is ours now.
    bool learn_from(const wire::ChunkGrantT* grant);
    // Likewise, from another chunkd. With keys it only makes us ask metad, and is false (I29).
    bool learn_from_peer(const wire::ChunkGrantT* grant);
    // The primary says so, under the epoch that we knew already.
    void become_joiner();
    // A new primaryship begins.
    void lead();

    // --- metad
    // Fill this joiner.
    void fill_joiner(NodeId joiner);
    // Ask all members whether they have a copy. `done` when they have answered and nobody lacks
    // one; an error if we are not the primary (any more): whoever is must be asked.
    void check_copies(StatusDone done);
    // How far commits say that the chunk has got; and, if it may go on from what is left, the epoch
    // in which it does.
    void told_reached(const WriteName& reached, Epoch goes_on);
    // No other node has room for a copy either, except possibly the joiner.
    void told_full(bool has_joiner);

    // A primary fills us; a member repairs blocks, or compares the end of its copy with ours.
    void on_compare(NodeId sender,
                    const Configuration& config,
                    const wire::CompareBlocksT& message,
                    const PeerAnswer<wire::CompareReplyT>& answer);

    // --- time and links. tick() returns false when nothing is left to wait for.
    bool tick(Nanos now);
    void peer_up(NodeId node);
    void peer_down(NodeId node);
    // Our copy is as new as what others know of.
    void confirmed();

    // --- its parts
    LocalCopy& copy() { return copy_; }
    Confirmation& confirmation() { return confirmation_; }
    Following& following() { return following_; }
    ClientRequests& requests() { return requests_; }
    std::shared_ptr<Primaryship> primaryship() const {
        return primaryship_;
    }  // null: another leads

    Role role() const { return copy_.role(); }
    const Configuration& config() const { return copy_.config(); }
    WriteName applied() const { return copy_.applied(); }
    uint64_t least_room() const;  // of the members, as far as we know
    bool is_given_up() const;     // nobody has had all that was written, for long enough
    // Nothing is under way and nobody would miss it in memory.
    bool idle() const;
    // The newest writes may be missing at another member that is started again.
    bool is_fresh(Nanos now) const;
    // This primary went just after a write, and has not asked us about this chunk since.
    bool doubts(NodeId primary) const;
    bool has_pending_of(const std::function<bool(SessionId)>& fenced) const;

private:
    void enter_role();
    void step_down(Role next);
    void change_joiner(NodeId joiner);
    void cannot_adopt(const Configuration& config, const Status& status);

    ReplicaHost& host_;
    LocalCopy copy_;
    Confirmation confirmation_;
    Following following_;
    ClientRequests requests_;
    std::shared_ptr<Primaryship> primaryship_;
};

}  // namespace lumeofs::replication
