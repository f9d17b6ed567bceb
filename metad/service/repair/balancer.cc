// SPDX-License-Identifier: Apache-2.0
#include "metad/service/repair/balancer.h"

#include "common/base/words.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kCountedAtOnce = 500;
constexpr uint32_t kWeighedAtOnce = 100;

}  // namespace

bool Balancer::is_wanted() const {
    const DirectiveRow* row = leader_.directive(Directive::rebalance);
    return row != nullptr && row->until == 0;
}

std::string Balancer::hindrance() const {
    if (leader_.pace.repairs(leader_.loop.now())) return "repair has priority";
    for (const auto& [id, node] : leader_.nodes) {
        if (leader_.directive(Directive::maintenance, id))
            return chunkd_name(id) + " is in maintenance";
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
        auto rows = leader_.state.chunks(round.cursor, kWeighedAtOnce);
        if (!rows.empty() && !loads_.is_even()) return rows;
        round.stage = Round::waiting;
    } else if (round.stage == Round::waiting && settled && round.moves > 0) {
        round_.reset();
    } else if (round.stage == Round::waiting && settled) {
        round.stage = Round::ending;
        leader_.direct({.kind = Directive::rebalance,
                        .until = leader_.loop.wall_now(),
                        .amount = leader_.pace.tally({Purpose::rebalance}).done},
                       [this](const Status&) { round_.reset(); });
    }
    return {};
}

void Balancer::count(Round& round) {
    // Chunks with relatives cost more rows.
    const uint32_t page = weights_.empty() ? kCountedAtOnce : kWeighedAtOnce;
    const auto rows = leader_.state.chunks(round.cursor, page);
    if (!weights_.measure(rows)) return;
    for (const ChunkRow& row : rows) {
        const uint64_t bytes = weights_.stored_bytes(row);
        for (NodeId member : row.holders()) round.counted.add_copy(member, bytes);
        round.bytes += bytes;
        round.cursor = row.id;
    }
    round.chunks += rows.size();
    if (rows.size() == page) return;
    loads_ = round.counted;
    mean_chunk_bytes_ = std::max<uint64_t>(1, round.bytes / std::max<uint64_t>(1, round.chunks));
    round.stage = Round::moving;
    round.cursor = {};
}

void Balancer::passed(const ChunkRow& row, const std::optional<Loads::Move>& move) {
    round_->cursor = row.id;
    if (!move) return;
    ++round_->moves;
    loads_.apply(*move, weights_.moved_bytes(row));
}

}  // namespace lumeofs::metad
