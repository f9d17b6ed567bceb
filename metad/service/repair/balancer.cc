// SPDX-License-Identifier: Apache-2.0
#include "metad/service/repair/balancer.h"

#include "common/base/words.h"
#include "metad/namespace/records/upkeep.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kCountedAtOnce = 500;
constexpr uint32_t kWeighedAtOnce = 100;

}  // namespace

bool Balancer::is_wanted() const {
    const auto rebalance = record::Rebalance::load(leader_.records());
    return rebalance && rebalance->is_running();
}

std::string Balancer::hindrance() const {
    if (leader_.pace.repairs(leader_.loop.now())) return "repair has priority";
    for (const auto& [id, node] : leader_.nodes) {
        if (leader_.is_in_maintenance(id)) return chunkd_name(id) + " is in maintenance";
        if (leader_.expected_back(id)) return chunkd_name(id) + " is expected back";
        if (leader_.nodes.usable(id) && !leader_.nodes.heard(id))
            return chunkd_name(id) + " has just stopped responding";
    }
    return "";
}

Loads Balancer::empty_loads() const {
    Loads loads;
    for (const NodeRow& row : leader_.node_rows()) {
        if (!leader_.nodes.usable(row.id) || leader_.is_drained(row.id)) continue;
        loads.add_node(
            row.id, row.zone, leader_.nodes.at(row.id).total_bytes, host_of(row.address));
    }
    return loads;
}

std::vector<ChunkRow> Balancer::next_page(bool settled) {
    if (!is_wanted()) {
        round_.reset();
        weights_.clear();
    }
    if (!is_wanted() || !hindrance().empty()) return {};
    Loads empty = empty_loads();
    if (!round_ || round_->counted.nodes() != empty.nodes()) round_ = Round{std::move(empty)};
    Round& round = *round_;
    if (round.stage == Round::counting) {
        if (settled) count(round);
    } else if (round.stage == Round::moving) {
        auto page = round.scan.all(leader_.state, kWeighedAtOnce);
        if (page.is_loading) return {};
        if (!page.rows.empty() && !loads_.is_even()) return std::move(page.rows);
        round.stage = Round::waiting;
    } else if (round.stage == Round::waiting && settled && round.moves > 0) {
        round_.reset();
    } else if (round.stage == Round::waiting && settled) {
        round.stage = Round::ending;
        const record::Rebalance finished{
            .finished_at = leader_.loop.wall_now(),
            .chunks_moved = leader_.pace.tally({Purpose::rebalance}).done};
        leader_.propose(finished.save(), [this](const Status&) { round_.reset(); });
    }
    return {};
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
    loads_.apply(*move, weights_.moved_bytes(row));
}

}  // namespace lumeofs::metad
