// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/repair/planner.h"

#include <algorithm>

#include "common/base/log.h"
#include "common/base/planted_bug.h"
#include "common/base/thin_out.h"
#include "metad/chunks/configs/families.h"
#include "metad/chunks/repair/family_coding.h"

namespace lumeofs::metad {

namespace {

constexpr uint32_t kPlannedPerPage = 200;
constexpr size_t kReadyMax = 4'096;
constexpr size_t kFamiliesMax = 65'536;
constexpr size_t kRefusedChunksMax = size_t{1} << 20;
constexpr uint32_t kRefusalsPerDay = 6;  // the first may be due to chunks that are being deleted
constexpr size_t kJobsAtLeast = 2;       // at a time; else one for every two nodes

}  // namespace

void Planner::go_on() {
    growth_.go_on();
    roomy_count_.reset();
    has_queue_ = has_queue_ || leader_.state.has_due_queue();
    if (has_queue_) review_.step();
    begin_jobs();
}

// The fewest copies that the oldest stripe of any node counts for; nothing without stripes.
std::optional<size_t> Planner::sample_stripes() const {
    std::optional<size_t> fewest;
    for (const auto& [node, live] : chunkds_.nodes) {
        const auto ids = leader_.state.stripes_of_node(node, {}, 1);
        if (const auto stripe = ids.empty() ? std::nullopt : leader_.state.stripe(ids[0]))
            fewest = std::min<size_t>(fewest.value_or(kMaxReplicas), stripe->m() + 1);
    }
    return fewest;
}

Planner::Waiting Planner::waiting() const {
    static constexpr std::pair<Due, std::string_view> kTexts[] = {{Due::turn, kTurn},
                                                                  {Due::cold, kCold},
                                                                  {Due::copies, kCopies},
                                                                  {Due::nodes, kNodes},
                                                                  {Due::clones, kClones},
                                                                  {Due::old_clones, kOldClones},
                                                                  {Due::growing, kGrowing},
                                                                  {Due::again, kAgain},
                                                                  {Due::cooling, kCold},
                                                                  {Due::writers, kCold}};
    Waiting found;
    for (const auto& [key, chunks] : leader_.state.due_counts()) {
        for (const auto& [reason, text] : kTexts) {
            if (reason == key.first) found[text] += chunks;
        }
    }
    return found;
}

// Until the chunks are counted, every policy is assumed to be in use.
size_t Planner::fewest_copies() const {
    if (const auto counted = leader_.state.fewest_copies_wanted()) return *counted;
    return std::min(leader_.state.fewest_copies_by_policy(),
                    sample_stripes().value_or(kMaxReplicas));
}

void Planner::tick() {
    families_.clear();
    if (leader_.loop.now() - refusals_since_ >= kDay) {
        refusals_.clear();
        refusals_since_ = leader_.loop.now();
    }
    std::vector<ChunkId> failed;
    for (auto& [chunk, job] : jobs_) {
        if (job.errand.has_failed(chunkds_)) failed.push_back(chunk);
    }
    for (ChunkId chunk : failed) fail(chunk);
    for (const StripeRow& stripe : leader_.state.unfinished_stripes(kPlannedPerPage)) {
        if (stripe.is_job() && !jobs_.contains(stripe.chunk)) swap(stripe.id, 0, [](bool) {});
    }
}

// Returns what the chunk's conversion waits for, and makes it ready if that is only its turn.
Due Planner::plan_coding(const ChunkRow& row) {
    const std::optional<Policy> policy = policy_of(row);
    if (!policy || !is_to_be_coded(row, *policy)) return Due::none;
    if (!roomy_count_)
        roomy_count_ =
            static_cast<size_t>(std::ranges::count_if(roomy_nodes(), &Candidate::usable));
    FamilyState state{row.id, waits_for(row, *policy, *roomy_count_)};
    if (state.waits_for == Due::turn) {
        thin_out_if_full(families_, kFamiliesMax);
        const auto [known, is_new] = families_.try_emplace(row.family_id());
        if (is_new) {
            const auto relatives = leader_.state.relatives(row, kAllRelatives);
            known->second = family_state(row, relatives, *policy, *roomy_count_);
        }
        state = known->second;
    }
    if (state.waits_for == Due::turn && ready_.size() < kReadyMax) ready_.insert(state.next);
    return state.waits_for;
}

// Nothing: the chunk stays as it is.
std::optional<Policy> Planner::policy_of(const ChunkRow& row) const {
    if (row.is_coded()) return std::nullopt;
    if (const auto own = policies_.of(row)) return own->policy;
    if (policies_.needs_refresh(row)) return std::nullopt;
    // Its file is gone. It is coded with its relatives, since it would keep their replicas' space.
    for (const ChunkRow& other : newest_in_family(leader_, row)) {
        const auto theirs = policies_.of(other);
        if (!theirs) continue;
        Policy policy = theirs->policy;
        policy.replicas = row.wanted;
        if (policy.is_coded()) return policy;
    }
    return std::nullopt;
}

Planner::FamilyState Planner::family_state(const ChunkRow& row,
                                           const std::vector<ChunkRow>& relatives,
                                           const Policy& policy,
                                           size_t nodes) {
    if (!plan_blocks(row, relatives, policy.k, policy.m)) return {row.id, Due::growing};
    FamilyState state{row.id};
    for (const ChunkRow& other : relatives) {
        if (other.is_coded() || !is_to_be_coded(other, policy)) continue;
        if (policies_.needs_refresh(other)) {
            review_.mark(other.id);
            return {row.id, Due::clones};
        }
        const auto theirs = policies_.of(other);
        const Policy own = theirs ? theirs->policy : policy;
        const bool is_alike = own.k == policy.k && own.m == policy.m;
        state.waits_for = is_alike ? waits_for(other, own, nodes) : Due::clones;
        if (state.waits_for != Due::turn) break;
        state.next = std::min(state.next, other.id);
    }
    return state;
}

bool Planner::is_to_be_coded(const ChunkRow& row, const Policy& policy) const {
    return policy.is_coded() && row.length >= leader_.settings.coded_min_bytes &&
           row.reached.sequence != 0 && !row.origin;
}

// Shards are made before the copies go, and must not take the room that repair needs.
std::vector<Candidate> Planner::roomy_nodes() const {
    std::vector<Candidate> all = move_targets(chunkds_);
    for (Candidate& one : all) {
        one.usable = one.usable && one.free_bytes >= chunkds_.nodes.at(one.node).used_bytes / 9;
    }
    return all;
}

bool Planner::is_cold(const ChunkRow& row, const Policy& policy) const {
    if (planted_bug("chunkd.encodes_unsealed")) return true;  // else it seldom meets a writer
    const auto files = policies_.of(row);
    return !files || (!stages_.is_written(files->newest_file) &&
                      stages_.now() >= Stages::coded_at(row, policy, files->changed));
}

// After the swap nobody tells a node that it was taken out, so each must know it before [3].
Due Planner::waits_for(const ChunkRow& row, const Policy& policy, size_t nodes) const {
    if (jobs_.contains(row.id)) return Due::turn;
    if (nodes < policy.k + policy.m) return Due::nodes;
    if (!is_cold(row, policy)) return Due::cold;
    const auto is_heard = [this](NodeId node) { return chunkds_.nodes.heard(node); };
    const auto knows = [&](NodeId node) { return chunkds_.nodes.knows_removed(node, row.id); };
    if (row.joiner || row.members.size() != row.wanted ||
        !std::ranges::all_of(row.members, is_heard) || !std::ranges::all_of(row.absent, knows) ||
        !configs_.in_force(row) || chunkds_.nodes.is_lost(row)) {
        return Due::copies;
    }
    if (refusals_.contains(row.id) && refusals_.at(row.id) >= kRefusalsPerDay)
        return Due::old_clones;
    return rests_.has(row.id, leader_.loop.now()) ? Due::again : Due::turn;
}

// --- jobs ----------------------------------------------------------------------------------------

void Planner::begin_jobs() {
    const Nanos now = leader_.loop.now();
    if (ready_.empty() || chunkds_.pace.repairs(now) || !leader_.consensus.has_room()) return;
    const std::vector<Candidate> roomy = roomy_nodes();
    const size_t most = std::max(kJobsAtLeast, roomy.size() / 2);
    for (uint32_t left = kPlannedPerPage; left > 0 && !ready_.empty() && jobs_.size() < most;
         --left) {
        const ChunkId id = ready_.extract(ready_.begin()).value();
        const auto row = leader_.state.chunk(id);
        const auto policy = row ? policy_of(*row) : std::nullopt;
        if (!policy || !is_to_be_coded(*row, *policy) || jobs_.contains(id)) continue;
        std::vector<ChunkRow> relatives = leader_.state.relatives(*row, kNearRelatives);
        // The newest version is usually the longest.
        if (relatives.size() >= kNearRelatives)
            relatives.push_back(newest_in_family(leader_, *row).back());
        const Stripe plan = plan_stripe(*row,
                                        relatives,
                                        policy->k,
                                        policy->m,
                                        for_class(chunkds_, policy->cold_class, roomy),
                                        leader_.prng);
        const std::vector<NodeId>& nodes = plan.nodes;
        if (waits_for(*row, *policy, nodes.size()) != Due::turn ||
            leader_.state.stripe_of_chunk(id))
            continue;
        Pace::Copy copy{row->members[0], nodes[0], row->length, {Purpose::conversion}};
        if (copy.to == copy.from) copy.to = nodes[1];
        copy.is_coded = true;
        if (!chunkds_.pace.allows(copy, now)) {
            ready_.insert(id);
            return;
        }
        const FamilyState family = family_state(*row, relatives, *policy, nodes.size());
        if (family.waits_for != Due::turn || family.next != id) continue;
        chunkds_.pace.begin(id, copy, now);
        begin(*row, plan);
    }
}

void Planner::begin(const ChunkRow& row, const Stripe& plan) {
    wire::ApplyJobT command;
    command.chunk = row.id.value;
    command.epoch = row.epoch.value;
    command.k = plan.k;
    Job& job = jobs_[row.id];
    for (NodeId node : plan.nodes) {
        command.nodes.push_back(node.value);
        job.starts[node] = chunkds_.nodes.at(node).incarnation;
    }
    propose(leader_, std::move(command), [this, id = row.id, blocks = plan.blocks](bool begun) {
        auto sealed = leader_.state.chunk(id);
        auto stripe = leader_.state.stripe_of_chunk(id);
        if (!begun || !sealed || !stripe || sealed->epoch != stripe->sealed) return fail(id);
        stripe->blocks = blocks;
        sealed->storage_class = policy_of(*sealed).value_or(Policy()).cold_class;  // of the shards
        jobs_.at(id).errand.give(
            chunkds_, sealed->members[0], wire::OrderKind::encode, *sealed, *stripe);
    });
}

// A node that has gone since it took its shard may come back without.
void Planner::ended(ChunkId stripe, uint64_t order, const Result<uint32_t>& blocks) {
    const auto job =
        std::ranges::find_if(jobs_, [&](const auto& one) { return one.second.errand.is(order); });
    if (job == jobs_.end()) return;
    const ChunkId chunk = job->first;
    const bool all_here = std::ranges::all_of(job->second.starts, [this](const auto& one) {
        return chunkds_.nodes.heard(one.first) &&
               chunkds_.nodes.at(one.first).incarnation == one.second;
    });
    if (!blocks)
        LFS_LOG(info, "chunk {} was not encoded: {}", chunk.value, blocks.status().to_string());
    if (blocks.code() == Errc::mlink &&
        (refusals_.size() < kRefusedChunksMax || refusals_.contains(chunk)))
        ++refusals_[chunk];
    if (!blocks || !all_here) return fail(chunk);
    job->second.errand = {};
    swap(stripe, *blocks, [this, chunk, bytes = *blocks * kBlockSize](bool swapped) {
        if (!swapped) return fail(chunk);
        jobs_.erase(chunk);
        rests_.forget(chunk);
        chunkds_.pace.finish(chunk, bytes, leader_.loop.now());
        if (const auto row = leader_.state.any_chunk(chunk)) {
            for (const ChunkRow& next : leader_.state.relatives(*row, 1)) ready_.insert(next.id);
        }
        begin_jobs();
    });
}

void Planner::swap(ChunkId stripe, uint32_t blocks, std::function<void(bool)> done) {
    wire::ApplySwapT command;
    command.stripe = stripe.value;
    command.blocks = blocks;
    propose(leader_, command, std::move(done));
}

void Planner::fail(ChunkId chunk) {
    jobs_.erase(chunk);
    chunkds_.pace.give_up(chunk);
    rests_.failed(chunk, leader_.loop.now());
}

}  // namespace lumeofs::metad
