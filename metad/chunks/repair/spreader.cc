// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/repair/spreader.h"

#include <algorithm>

#include "metad/chunks/repair/errands.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kSpreadPerPage = 100;
constexpr Nanos kBetweenPasses = 5 * kSecond;

}  // namespace

// A rest only spares chunks from being read again, so none is needed while the index is empty.
void Spreader::follow_index() {
    const CrowdingSummary before = std::exchange(index_, leader_.state.crowding());
    has_changed_ = has_changed_ || before.spreadable == 0 || before.walked_to;
    was_active_ = was_active_ || before.spreadable != index_.spreadable;
}

// Shards can move between two steps, so finished copies count too. A server that is no target
// still decides whether a chunk counts as crowded.
void Spreader::note_activity() {
    uint64_t online = 0;
    for (const auto& [id, node] : chunkds_.nodes) {
        if (chunkds_.nodes.usable(id) && !leader_.is_drained(id)) ++online;
    }
    const decltype(activity_) activity = {leader_.state.last_chunk().value,
                                          leader_.state.totals().chunks,
                                          chunkds_.pace.tally({Purpose::repair}).done,
                                          chunkds_.pace.tally({Purpose::conversion}).done,
                                          online};
    was_active_ = was_active_ || activity != activity_ || !chunkds_.pace.under_way().empty();
    activity_ = activity;
}

bool Spreader::is_due(const std::vector<Candidate>& targets) {
    std::vector<NodeId> usable;
    for (const Candidate& one : targets) {
        if (one.usable) usable.push_back(one.node);
    }
    FailureDomains domains(targets);
    has_changed_ = has_changed_ || usable != targets_ || domains != domains_;
    targets_ = std::move(usable);
    domains_ = std::move(domains);
    if (!domains_.matter()) {
        crowded_ = found_ = 0;
        is_unlimited_ = false;
        index_ = {};
        return false;
    }
    follow_index();
    note_activity();
    if (is_running_ || scan_.is_mid_pass()) return true;
    if (!has_changed_ && !was_active_ && crowded_ == 0) return false;
    const Nanos rest = std::max(2 * kMinute, 19 * (ended_at_ - begun_at_));
    if (leader_.loop.now() - ended_at_ < (has_changed_ ? kBetweenPasses : rest)) return false;
    has_changed_ = was_active_ = false;
    begun_at_ = leader_.loop.now();
    return true;
}

void Spreader::step(const Move& move, bool may_move) {
    std::vector<Candidate> targets = move_targets(chunkds_);
    for (Candidate& one : targets) {
        const bool has_space = is_unlimited_ || one.free_bytes >= one.total_bytes / 10 * 3;
        one.usable = one.usable && !one.silent && has_space && may_move;
    }
    is_running_ = is_due(targets);
    if (!is_running_) return;
    // A chunk counts as crowded even if the better servers have no space for it.
    const std::vector<Candidate> online = chunkds_.candidates();
    const auto page = scan_.spreadable(leader_.state, kSpreadPerPage);
    for (const ChunkRow& row : page.rows) {
        const bool has_surplus = !row.stripe && row.members.size() > row.wanted;
        if (has_surplus) has_changed_ = true;
        if (!has_surplus && domains_.improvement(row.holders(), online, row.index)) {
            const auto better = domains_.improvement(row.holders(), targets, row.index);
            if (better && (is_unlimited_ || leader_.state.user_of(row).ino) &&
                !move(row, better->first, better->second))
                return;
            if (chunkds_.pace.under_way().contains(row.stripe ? row.stripe->id : row.id))
                has_changed_ = true;
            ++found_;
        }
        scan_.advance_to(row.id);
    }
    if (!page.ends_pass) return;
    crowded_ = std::exchange(found_, 0);
    if (may_move && !has_changed_ && !index_.walked_to) is_unlimited_ = false;
    scan_.restart();
    is_running_ = false;
    ended_at_ = leader_.loop.now();
}

}  // namespace lumeofs::metad
