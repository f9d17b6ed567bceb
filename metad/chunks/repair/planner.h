// SPDX-License-Identifier: Apache-2.0
// Planner: makes chunks follow the policy of their files, from the queue of due chunks
// (due_review.h). After a raise from an old format, it waits until that queue is usable.
//
// `replica:N` changes how many copies a chunk wants; repair and the mover do the rest. `ec:K+M`
// converts a chunk when its file is cold and all of it is well:
//   1. ApplyJob seals the chunk and gives the stripe an id.
//   2. The primary is ordered to encode it (chunkd's encoder.h).
//   3. ApplySwap puts the shards in the place of the copies, if the seal's epoch still holds.
// A job that fails is forgotten here. A job that nobody here knows is given up, also one of
// an earlier leader: its shards are garbage, and the next try has another id [87]. Conversions
// give way to repair. Coded chunks stay as they are until they are written.
//
// Shared replicas are freed only with their last owner. A family is therefore converted only if all
// of it can be, oldest chunk first (family_coding.h).
// single-thread: the metad loop.
#pragma once

#include <set>

#include "common/base/policy.h"
#include "metad/chunks/configs/config_service.h"
#include "metad/chunks/repair/due_review.h"

namespace lumeofs::metad {

class Planner {
public:
    // Chunks that are to be coded and are not, by what they wait for.
    using Waiting = std::map<std::string_view, uint64_t>;
    static constexpr std::string_view kTurn = "their turn";
    static constexpr std::string_view kCold = "their files to become cold";
    static constexpr std::string_view kCopies = "all their replicas to be online";
    static constexpr std::string_view kNodes =
        "K+M chunk servers that are online and below 90 % full";
    static constexpr std::string_view kClones = "their clones to get the same policy";
    static constexpr std::string_view kOldClones = "their clones of cluster format 1 to diverge";
    static constexpr std::string_view kGrowing = "their shorter snapshot versions to expire";
    static constexpr std::string_view kAgain =
        "a retry (preallocated space is never erasure-coded)";

    Planner(Chunkds& chunkds, ConfigService& configs, ClassMover& classes)
        : chunkds_(chunkds),
          configs_(configs),
          review_(chunkds, policies_, growth_, classes, [this](const ChunkRow& row) {
              return plan_coding(row);
          }) {}

    void go_on();  // often
    void tick();   // every beat
    void ended(ChunkId stripe, uint64_t order, const Result<uint32_t>& blocks);

    Waiting waiting() const;
    size_t fewest_copies() const;  // that a chunk is to have

private:
    struct Job {
        std::map<NodeId, Incarnation> starts;  // of its nodes
        Errand errand;
    };

    struct FamilyState {
        ChunkId next;  // to be converted
        Due waits_for = Due::turn;
    };

    FamilyState family_state(const ChunkRow& row,
                             const std::vector<ChunkRow>& relatives,
                             const Policy& policy,
                             size_t nodes);
    Due plan_coding(const ChunkRow& row);
    std::optional<size_t> sample_stripes() const;
    std::vector<Candidate> roomy_nodes() const;
    std::optional<Policy> policy_of(const ChunkRow& row) const;
    bool is_to_be_coded(const ChunkRow& row, const Policy& policy) const;
    Due waits_for(const ChunkRow& row, const Policy& policy, size_t nodes) const;
    bool is_cold(const ChunkRow& row, const Policy& policy) const;
    void begin_jobs();
    void begin(const ChunkRow& row, const Stripe& plan);
    void swap(ChunkId stripe, uint32_t blocks, std::function<void(bool)> done);
    void fail(ChunkId chunk);

    Chunkds& chunkds_;
    LeaderCore& leader_ = chunkds_.leader;
    ConfigService& configs_;
    ChunkPolicies policies_{leader_.state};
    ReplicaGrowth growth_{chunkds_, policies_};
    Stages stages_{chunkds_, policies_};
    DueReview review_;
    bool has_queue_ = false;
    std::optional<size_t> roomy_count_;  // a cache for this tick
    std::set<ChunkId> ready_;
    std::map<ChunkId, FamilyState> families_;  // a cache for this beat
    std::map<ChunkId, Job> jobs_;              // by chunk
    Rests rests_;
    std::map<ChunkId, uint32_t> refusals_;  // for kOldClones; cleared daily
    Nanos refusals_since_ = leader_.since;
};

}  // namespace lumeofs::metad
