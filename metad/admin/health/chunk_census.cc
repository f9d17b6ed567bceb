// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/chunk_census.h"

#include <algorithm>

#include "metad/chunks/repair/planner.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kCountedPerTask = 400;   // three rows each, with their lengths
constexpr Nanos kPause = 3 * kMillisecond;  // about as long as a page takes: others have work too
constexpr size_t kMissingNamed = 50;
constexpr uint64_t kSearchedChunksMax = 10'000;  // no index has the chunks with one replica

}  // namespace

ChunkCensus::Watched ChunkCensus::watched_now() const {
    const ClusterRow cluster = leader_.state.cluster();
    const bool none_spare = std::min<size_t>(cluster.default_replicas, planner_.fewest_copies()) <=
                            cluster.min_write_replicas;
    Watched watched;
    for (const auto& [id, node] : leader_.chunkds.nodes) {
        const bool leaves = none_spare ? leader_.is_drained(id) : leader_.is_decommissioning(id);
        if (leaves || !leader_.chunkds.nodes.usable(id)) watched[id] = leader_.chunkds.state_of(id);
    }
    return watched;
}

void ChunkCensus::ask(bool eager) {
    if (!patience_.running()) patience_.start(kSecond, [this] { answer(); });
    if (watched_now() != watched_) return begin();
    if (next_.running()) return;
    const Nanos rest = (ended_ - begun_) * (eager ? 1 : 20);
    if (last_ && leader_.loop.now() - ended_ < rest) return answer();
    begin();
}

void ChunkCensus::begin() {
    if (Watched now = watched_now(); now != watched_) {
        watched_ = std::move(now);
        last_.reset();
    }
    roomy_.clear();
    for (const Candidate& one : leader_.chunkds.candidates()) {
        if (one.usable && one.free_bytes >= kChunkSize) roomy_.push_back(one.node);
    }
    begun_ = leader_.loop.now();
    count_ = {};
    count_.whole = false;
    node_ = watched_.empty() ? NodeId{} : watched_.begin()->first;
    members_ = 1;
    shards_ = false;
    sole_holders_.clear();
    scan_.restart();
    next_.stop();
    count_page();
}

void ChunkCensus::count_page() {
    if (watched_now() != watched_) return begin();
    for (uint32_t left = kCountedPerTask; node_ || members_ < kMaxReplicas;) {
        left -= shards_ ? count_stripes(left) : count_copies(left);
        if (left == 0) return next_.start(kPause, [this] { count_page(); });
        scan_.restart();
        shards_ = node_ && !shards_;
        if (shards_) continue;
        if (node_) {
            const auto next = watched_.upper_bound(node_);
            node_ = next == watched_.end() ? NodeId{} : next->first;
        } else {
            ++members_;
        }
    }
    if (!find_sole_holders()) return next_.start(kPause, [this] { count_page(); });
    count_.whole = true;
    last_ = count_;
    ended_ = leader_.loop.now();
    answer();
}

uint32_t ChunkCensus::count_copies(uint32_t most) {
    const auto page = node_ ? scan_.of_node(leader_.state, node_, most)
                            : scan_.under_replicated(leader_.state, members_, most);
    if (page.is_loading) return most;  // ends this task
    for (const ChunkRow& row : page.rows) count(row);
    scan_.advance(page);
    return static_cast<uint32_t>(page.rows.size());
}

uint32_t ChunkCensus::count_stripes(uint32_t most) {
    const auto page = scan_.stripes_of_node(leader_.state, node_, most);
    if (page.is_loading) return most;
    for (ChunkId id : page.rows) {
        if (const auto row = leader_.state.any_chunk(id)) count(*row);
    }
    scan_.advance(page);
    return static_cast<uint32_t>(page.rows.size());
}

bool ChunkCensus::find_sole_holders() {
    if (planner_.fewest_copies() > 1 || leader_.state.totals().chunks > kSearchedChunksMax)
        return true;
    const auto page = scan_.all(leader_.state, kCountedPerTask);
    for (const ChunkRow& row : page.rows) {
        if (row.copies_wanted() > 1) continue;
        sole_holders_.insert(row.holders().begin(), row.holders().end());
        if (row.joiner) sole_holders_.insert(row.joiner);
    }
    scan_.advance(page);
    if (page.ends_pass) count_.sole_holders = sole_holders_;
    return page.ends_pass;
}

bool ChunkCensus::is_away(NodeId node) const {
    const auto found = watched_.find(node);
    return found != watched_.end() && found->second != wire::NodeState::online;
}

void ChunkCensus::count(const ChunkRow& row) {
    size_t online = 0, others = 0;
    NodeId last_watched;
    for (NodeId member : row.holders()) {
        const bool serves =
            !is_away(member) && !(row.stripe && keeper_.lacks(row.stripe->id, member));
        online += serves ? 1 : 0;
        others += serves && member != node_ ? 1 : 0;
        if (watched_.contains(member)) last_watched = std::max(last_watched, member);
    }
    online = row.as_copies(online);
    others = row.as_copies(others);
    if (std::ranges::count(row.holders(), node_) != 0) {
        ChunkCount::OfNode& of = count_.nodes[node_];
        ++of.held;
        of.bytes += row.bytes_per_holder();
        of.last_copies += others == 0 ? 1 : 0;
        if (!of.example || others == 0) of.example = row.id;
    }
    if (last_watched != node_) return;  // each chunk counts once
    if (std::ranges::any_of(row.holders(), [this](NodeId node) { return is_away(node); }))
        ++count_.on_offline_nodes;
    if (online <= (row.stripe ? 1 : leader_.state.cluster().min_write_replicas)) {
        for (NodeId member : row.holders()) count_.nodes[member].needed += is_away(member) ? 0 : 1;
    }
    if (online < row.copies_wanted()) count_short(row, online);
}

void ChunkCensus::count_short(const ChunkRow& row, size_t online) {
    ++count_.by_copies[online];
    if (row.stripe) ++(online > 0 ? count_.coded_short : count_.coded_missing);
    if (row.stripe && online == 1) ++count_.coded_last;
    if (row.stripe && online > 0 && online < leader_.state.cluster().min_write_replicas)
        ++count_.coded_few;
    count_.short_bytes += row.bytes_per_holder() * (row.copies_wanted() - online);
    if (online == 0 && count_.missing.size() < kMissingNamed) count_.missing.push_back(row.id);
    if (online == 0 || row.joiner || (row.stripe && row.stripe->joiner)) return;
    const auto is_member = [&](NodeId node) {
        return std::ranges::count(row.holders(), node) != 0;
    };
    const auto homes = static_cast<size_t>(std::ranges::count_if(roomy_, std::not_fn(is_member)));
    const bool homeless = homes == 0;
    size_t suspect = 0, planned = 0;
    for (const auto& [node, state] : watched_) {
        if (!homeless && !is_member(node) && std::ranges::count(row.absent, node) == 0) continue;
        suspect += state == wire::NodeState::suspect ? 1 : 0;
        planned += state == wire::NodeState::maintenance ? 1 : 0;
    }
    count_.awaited += suspect + planned > 0 ? 1 : 0;
    if (online + planned >= row.copies_wanted()) {
        ++count_.planned;
        count_.coded_planned += row.stripe ? 1 : 0;
        const size_t least = leader_.state.cluster().min_write_replicas;
        if (!row.stripe && online < least && online + homes >= least) ++count_.repaired_on_write;
    }
    count_.homeless += homeless && suspect + planned == 0 ? 1 : 0;
}

void ChunkCensus::answer() {
    patience_.stop();
    counted_(last_ ? *last_ : count_);
}

}  // namespace lumeofs::metad
