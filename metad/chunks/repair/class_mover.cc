// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/repair/class_mover.h"

#include <algorithm>

#include "metad/chunks/configs/families.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kPlacesPerReason = 256;
constexpr uint32_t kReplacedPerStep = 64;

// Repair skips a chunk that the budget knows by its own ID, and must not wait for a local move.
ChunkId budget_key(ChunkId chunk) { return ChunkId{~chunk.value}; }

// A chunk that is marked again, as after each replaced holder, does not inherit its rest.
ChunkId rest_key(const DueRow& entry) {
    return ChunkId{entry.chunk.value ^ Prng(entry.stamp).next()};
}

}  // namespace

uint32_t ClassMover::free_places(Due reason) const {
    const auto running =
        std::ranges::count(tasks_, reason, [](const auto& one) { return one.second.entry.reason; });
    const size_t taken = static_cast<size_t>(running) + results_.size();
    return taken < kPlacesPerReason ? kPlacesPerReason - static_cast<uint32_t>(taken) : 0;
}

void ClassMover::offer(const DueRow& entry, const ChunkRow& row) {
    if (row.joiner || row.origin || row.members.size() > row.wanted ||
        (row.stripe && !shards_.is_at_rest(*row.stripe)) ||
        rests_.has(rest_key(entry), leader_.loop.now()))
        return;
    const bool is_known = entry.reason == Due::class_space;
    Placing task{entry, row};
    task.entry.misplaced = 0;
    for (size_t i = 0; i < row.holders().size(); ++i) {
        const uint32_t bit = 1u << i;
        if (!chunkds_.nodes.heard(row.holders()[i])) return;
        const auto& disks = chunkds_.nodes.at(row.holders()[i]).disks;
        const ClassSpace space = class_space(disks, row.storage_class);
        if ((is_known && (entry.misplaced & bit) == 0) ||
            has_only_class(chunkds_, row.holders()[i], row.storage_class))
            continue;
        const bool is_hopeless = is_known ? !takes_moves(space) : space.disks == 0;
        (is_hopeless ? task.entry.misplaced : task.unasked) |= bit;
    }
    if (task.unasked == 0 && task.entry.misplaced == 0) return finish(task);
    tasks_.emplace(row.id, std::move(task));
}

std::optional<DueRow> ClassMover::take_result() {
    if (results_.empty()) return std::nullopt;
    return results_.extract(results_.begin()).mapped();
}

// Starts behind the task that last got a share of the budget.
void ClassMover::step(const Move& move) {
    targets_.clear();
    uint32_t replaced = 0;
    ChunkId at = last_served_;
    for (size_t left = tasks_.size(); left > 0 && !tasks_.empty(); --left) {
        const auto next = tasks_.upper_bound(at);
        Placing& task = (next == tasks_.end() ? tasks_.begin() : next)->second;
        at = task.row.id;
        if (task.asked != 0) {
            if (task.errand.has_failed(chunkds_)) retry_later(task);
        } else if (task.unasked != 0) {
            ask_next(task);
        } else if (!chunkds_.pace.repairs(leader_.loop.now()) && replaced++ < kReplacedPerStep) {
            last_served_ = at;
            replace_misplaced(task, move);
        }
    }
}

// Any change of the holders or the class marks the chunk again.
bool ClassMover::is_current(const Placing& task) const {
    return leader_.state.due_chunk(task.row.id).value_or(DueRow()).stamp == task.entry.stamp;
}

void ClassMover::ask_next(Placing& task) {
    const Nanos now = leader_.loop.now();
    const ChunkRow& row = task.row;
    if (chunkds_.pace.repairs(now)) return;
    for (size_t i = 0; i < row.holders().size(); ++i) {
        const NodeId node = row.holders()[i];
        // The node is charged as the source and as the target.
        Pace::Copy copy{node, node, row.bytes_per_holder(), {Purpose::conversion}};
        copy.is_coded = true;
        copy.length = copy.bytes;
        if ((task.unasked & (1u << i)) == 0 || !chunkds_.pace.allows(copy, now)) continue;
        if (!is_current(task) || !chunkds_.nodes.heard(node)) return retry_later(task);
        chunkds_.pace.begin(budget_key(row.id), copy, now);
        task.asked = 1u << i;
        task.unasked &= ~task.asked;
        task.errand.give(chunkds_, node, wire::OrderKind::place, row, {});
        last_served_ = row.id;
        return;
    }
}

void ClassMover::ended(ChunkId chunk, uint64_t order, const Result<uint32_t>& blocks) {
    const auto found = tasks_.find(chunk);
    if (found == tasks_.end() || !found->second.errand.is(order)) return;
    Placing& task = found->second;
    // Its first write queues it again.
    const bool is_unwritten = blocks.code() == Errc::not_found && task.row.reached.sequence == 0;
    if (!blocks && !is_unwritten && blocks.code() != Errc::nospc) return retry_later(task);
    const uint64_t bytes = blocks ? *blocks * kBlockSize : 0;
    chunkds_.pace.finish(budget_key(chunk), bytes, leader_.loop.now());
    chunkds_.class_moves.moved_bytes += bytes;
    if (blocks.code() == Errc::nospc) {
        if (task.entry.misplaced == 0) rests_.failed(rest_key(task.entry), leader_.loop.now());
        task.entry.misplaced |= task.asked;
    }
    task.asked = 0;
    task.errand = {};
    if (task.unasked != 0) return ask_next(task);
    if (task.entry.misplaced == 0) finish(task);
}

const std::vector<Candidate>& ClassMover::targets(StorageClass wanted) {
    const auto [found, is_new] = targets_.try_emplace(wanted);
    if (!is_new) return found->second;
    found->second = for_class(chunkds_, wanted, move_targets(chunkds_));
    for (Candidate& one : found->second) {
        const auto& disks = chunkds_.nodes.at(one.node).disks;
        one.usable = one.usable && !one.silent && takes_moves(class_space(disks, wanted)) &&
                     std::ranges::none_of(disks, &wire::DiskInfoT::slow);
    }
    domains_ = FailureDomains(found->second);
    return found->second;
}

void ClassMover::replace_misplaced(Placing& task, const Move& move) {
    const std::vector<Candidate>& all = targets(task.row.storage_class);
    const auto is_target = [&](const Candidate& one) {
        return one.usable && std::ranges::count(task.row.holders(), one.node) == 0;
    };
    if (std::ranges::none_of(all, is_target) || task.row.wanted >= kMaxReplicas)
        return finish(task);
    const std::optional<ChunkRow> row = leader_.state.any_chunk(task.row.id);
    if (!row || !is_current(task)) return retry_later(task);
    for (uint32_t i = 0; i < row->holders().size(); ++i) {
        if ((task.entry.misplaced & (1u << i)) == 0) continue;
        const NodeId from = row->holders()[i];
        std::vector<Candidate> places = row->stripe
                                            ? favor(shards_.holders_in_family(*row->stripe, i), all)
                                            : favor_relatives(chunkds_, *row, all);
        std::erase_if(places, [from](const Candidate& one) { return one.node == from; });
        const auto chosen = choose_nodes(places, 1, row->holders(), leader_.prng);
        if (chosen.empty() || domains_.worsens(row->holders(), from, chosen[0])) continue;
        if (!move(*row, from, chosen[0])) return;
        if (chunkds_.pace.under_way().contains(row->stripe ? row->stripe->id : row->id))
            chunkds_.class_moves.moved_bytes += row->bytes_per_holder();
        return retry_later(task);
    }
    finish(task);
}

void ClassMover::finish(const Placing& task) {
    const DueRow entry = task.entry;
    if (entry.misplaced == 0 && entry.reason != Due::checking) ++chunkds_.class_moves.moved;
    results_[entry.chunk] = entry;
    tasks_.erase(entry.chunk);
}

void ClassMover::retry_later(const Placing& task) {
    const DueRow entry = task.entry;
    chunkds_.pace.give_up(budget_key(entry.chunk));
    rests_.failed(rest_key(entry), leader_.loop.now());
    tasks_.erase(entry.chunk);
}

}  // namespace lumeofs::metad
