// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/repair/balancer.h"

#include <set>

#include "common/base/words.h"
#include "metad/chunks/configs/class_placement.h"
#include "metad/namespace/records/upkeep.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kCountedAtOnce = 500;
constexpr uint32_t kWeighedAtOnce = 100;
constexpr uint32_t kSearchedAtOnce = 300;
constexpr Nanos kReportLag = 2 * kMinute;

// Every chunk has one replica in each zone, so no move can cross zones.
bool is_confined_to_zones(LeaderCore& leader) {
    StateMachine& state = leader.state;
    std::set<std::string> zones;
    for (const NodeRow& row : leader.node_rows()) {
        if (row.state == static_cast<uint8_t>(wire::NodeState::removed)) continue;
        if (!state.stripes_of_node(row.id, {}, 1).empty()) return false;
        zones.insert(row.zone.empty() ? row.host : row.zone);
    }
    const CrowdingSummary crowding = state.crowding();
    return state.fewest_copies_wanted() == zones.size() &&
           state.most_copies_wanted() == zones.size() && crowding.spreadable == 0 &&
           !crowding.walked_to;
}

}  // namespace

bool Balancer::is_wanted() const {
    const auto rebalance = record::Rebalance::load(leader_.records());
    return rebalance && rebalance->is_running();
}

std::string Balancer::hindrance() const {
    if (chunkds_.pace.repairs(leader_.loop.now())) return "repair has priority";
    for (const auto& [id, node] : chunkds_.nodes) {
        if (leader_.is_in_maintenance(id)) return chunkd_name(id) + " is in maintenance";
        if (chunkds_.expected_back(id)) return chunkd_name(id) + " is expected back";
        if (chunkds_.nodes.usable(id) && !chunkds_.nodes.heard(id))
            return chunkd_name(id) + " has just stopped responding";
    }
    return "";
}

Loads Balancer::empty_loads() const {
    Loads loads;
    for (const NodeRow& row : leader_.node_rows()) {
        if (!chunkds_.nodes.usable(row.id) || leader_.is_drained(row.id)) continue;
        loads.add_node(row.id, row.zone, chunkds_.nodes.at(row.id).total_bytes, row.host);
    }
    return loads;
}

Loads Balancer::reported_loads() const {
    Loads loads = empty_loads();
    for (const auto& [id, node] : chunkds_.nodes) loads.add_copy(id, node.used_bytes);
    return loads;
}

std::vector<ChunkRow> Balancer::next_page(bool settled) {
    if (!is_wanted()) {
        round_.reset();
        weights_.clear();
    }
    if (!is_wanted() || !hindrance().empty()) return {};
    Loads empty = empty_loads();
    if (!round_ || round_->counted.nodes() != empty.nodes()) {
        round_ = Round{std::move(empty)};
        last_excess_bytes_ = UINT64_MAX;
    }
    Round& round = *round_;
    if (!settled) round.busy_at = leader_.loop.now();
    if (round.stage == Round::counting) {
        if (leader_.state.totals().chunks > leader_.settings.counted_chunks_max) {
            start_from_reports(round);
        } else if (settled) {
            count(round);
        }
    } else if (round.stage == Round::moving && !can_gain(round)) {
        round.stage = Round::waiting;
    } else if (round.stage == Round::moving) {
        // Among many servers, only a few percent of the chunks can move to a given one.
        const bool is_cheap = round.is_reported && weights_.empty();
        auto page = round.scan.all(leader_.state, is_cheap ? kSearchedAtOnce : kWeighedAtOnce);
        if (page.is_loading || (round.is_reported && !weights_.measure(page.rows))) return {};
        if (round.is_reported) round.counted = reported_loads();
        if (!page.rows.empty()) return std::move(page.rows);
        round.stage = Round::waiting;
    } else if (round.stage == Round::waiting && settled) {
        end(round);
    }
    return {};
}

// Otherwise the rest of the chunk table would be read in vain.
bool Balancer::can_gain(const Round& round) const {
    if (loads_.is_even() || (round.is_confined && !loads_.has_gap_within_zone())) return false;
    return !round.is_reported || !reported_loads().is_even();  // other volumes move data too
}

void Balancer::start_from_reports(Round& round) {
    loads_ = reported_loads();
    uint64_t bytes = 0, chunks = 1;
    for (const auto& [id, node] : chunkds_.nodes) {
        bytes += node.used_bytes;
        chunks += node.chunks;
    }
    mean_chunk_bytes_ = std::max<uint64_t>(1, bytes / chunks);
    const uint64_t excess = loads_.excess_bytes();
    const bool has_gained = excess < std::exchange(last_excess_bytes_, excess) / 20 * 19;
    round.is_reported = true;
    round.is_confined = is_confined_to_zones(leader_);
    round.scan.restart();
    round.stage = has_gained ? Round::moving : Round::waiting;
}

void Balancer::end(Round& round) {
    if (round.moves > 0) {
        if (!round.is_reported || leader_.loop.now() - round.busy_at >= kReportLag)
            round = Round{empty_loads()};
        return;
    }
    round.stage = Round::ending;
    const record::Rebalance finished{
        .finished_at = leader_.loop.wall_now(),
        .chunks_moved = chunkds_.pace.tally({Purpose::rebalance}).done};
    leader_.propose(finished.save(), [this](const Status&) { round_.reset(); });
}

std::optional<Loads::Move> Balancer::best_move(const ChunkRow& row, std::vector<NodeId> targets) {
    if (loads_.is_even()) return std::nullopt;
    // A chunk keeps its class, and does not go where that is fuller.
    if (const StorageClass wanted = row.storage_class) {
        double fullest = 0;
        for (const NodeId node : row.holders())
            fullest = std::max(fullest, used_share(class_space(chunkds_, node, wanted)));
        std::erase_if(targets, [&](NodeId node) {
            const ClassSpace space = class_space(chunkds_, node, wanted);
            return !takes_moves(space) || used_share(space) > fullest;
        });
    }
    const uint64_t bytes = weights_.moved_bytes(row);
    const auto move = loads_.best_move(row.holders(), bytes, targets);
    // Other volumes may have closed the gap since the round began.
    if (move && round_->is_reported && !round_->counted.is_downhill(*move, bytes))
        return std::nullopt;
    return move;
}

void Balancer::count(Round& round) {
    // Chunks with relatives cost more rows.
    const uint32_t limit = weights_.empty() ? kCountedAtOnce : kWeighedAtOnce;
    const auto page = round.scan.all(leader_.state, limit);
    if (page.is_loading || !weights_.measure(page.rows)) return;
    for (const ChunkRow& row : page.rows) {
        const uint64_t bytes = weights_.stored_bytes(row);
        for (NodeId member : row.holders()) round.counted.add_copy(member, bytes);
        round.bytes += bytes;
    }
    round.chunks += page.rows.size();
    round.scan.advance_or_restart(page);
    if (!page.ends_pass) return;
    loads_ = round.counted;
    mean_chunk_bytes_ = std::max<uint64_t>(1, round.bytes / std::max<uint64_t>(1, round.chunks));
    round.stage = Round::moving;
}

void Balancer::passed(const ChunkRow& row, const std::optional<Loads::Move>& move) {
    round_->scan.advance_to(row.id);
    if (!move) return;
    ++round_->moves;
    round_->busy_at = leader_.loop.now();
    loads_.apply(*move, weights_.moved_bytes(row));
}

}  // namespace lumeofs::metad
