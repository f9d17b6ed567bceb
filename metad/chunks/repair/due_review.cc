// SPDX-License-Identifier: Apache-2.0
#include "metad/chunks/repair/due_review.h"

#include <algorithm>

#include "metad/chunks/configs/class_placement.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kReviewedPerStep = 200;
constexpr uint64_t kRowsPerReviewStep = 2'000;
constexpr uint64_t kUnreviewedMax = 1'000;  // walks pause above it
constexpr Nanos kBetweenReviews = 20 * kMillisecond;
constexpr Nanos kBetweenPolls = kBeat / 2;
// Reviews read from time 0, so only evictions reach such an entry, and before all others.
constexpr Nanos kUntilEvicted = -1;

}  // namespace

void DueReview::step() {
    if (is_proposing_ || is_loading_) return;
    const auto touch_summaries = [&state = leader_.state] {
        state.due_counts();
        state.class_layouts();
        state.can_walk();
    };
    is_loading_ = !leader_.state.preload(touch_summaries, leader_.guarded([this] {
        is_loading_ = false;
        step();
    }));
    if (is_loading_) return;
    count();
    follow_disks();
    rows_before_ = leader_.state.rows_read();
    reviewed_ = 0;
    confirmed_.clear();
    while (has_budget()) {
        const std::optional<DueRow> result = classes_.take_result();
        if (!result) break;
        confirmed_.insert(result->chunk);
        if (const auto row = leader_.state.any_chunk(result->chunk)) review(*result, *row, true);
    }
    // Due::none has no entries, so evictions take its turn.
    for (uint32_t tried = 0; tried < kDueReasons && has_budget(); ++tried) {
        if (turn_ == 0) evict();
        if (queued_[turn_] != 0 && !review_page(static_cast<Due>(turn_))) break;
        turn_ = (turn_ + 1) % kDueReasons;
    }
    decided_.walk = queued(Due::changed) < kUnreviewedMax && leader_.consensus.has_room() &&
                    leader_.state.can_walk();
    commit();
}

void DueReview::count() {
    queued_ = {};
    ClassMoves& moves = chunkds_.class_moves;
    moves.waiting.clear();
    for (const auto& [key, chunks] : leader_.state.due_counts()) {
        queued_[static_cast<size_t>(key.first)] += chunks;
        if (key.first == Due::class_space) moves.waiting[key.second] = chunks;
    }
    const uint64_t due = queued(Due::moving) + queued(Due::evicting);
    if (moves.moved != 0 && due + queued(Due::changed) == 0 && !leader_.state.has_tree_walks())
        moves.moved = 0;  // the next job counts from the start
    moves.due = due;
}

void DueReview::follow_disks() {
    if (leader_.loop.now() < layouts_due_) return;
    layouts_due_ = leader_.loop.now() + kBeat;
    const std::map<NodeId, uint64_t> stored = leader_.state.class_layouts();
    const bool uses_classes = !stored.empty() || queued(Due::checking) + queued(Due::moving) > 0;
    for (const auto& [id, node] : chunkds_.nodes) {
        if (uses_classes && chunkds_.nodes.heard(id) &&
            (!stored.contains(id) || stored.at(id) != node.class_layout))
            decided_.layouts.emplace_back(id.value, node.class_layout);
    }
    if (!uses_classes) layouts_due_ = 0;  // so that they are stored before the first confirmation
}

bool DueReview::has_budget() const {
    return !is_loading_ && reviewed_ < kReviewedPerStep &&
           restaged_.chunks.size() < kReviewedPerStep &&
           leader_.state.rows_read() - rows_before_ < kRowsPerReviewStep;
}

// Nothing while the entries or their chunks are being loaded from the disk.
std::optional<std::vector<DueRow>> DueReview::read(const DueRow& after,
                                                   Nanos until,
                                                   uint32_t limit) {
    StateMachine& state = leader_.state;
    const auto touch = [&state, after, until, limit] {
        for (const DueRow& entry : state.due_chunks(after, until, limit)) {
            const std::optional<ChunkRow> row = state.any_chunk(entry.chunk);
            if (!row) continue;
            state.policy_of(row->last_owner);
            state.relatives(*row, 1);
            state.users_of(*row, {}, 2);
        }
    };
    const uint64_t before = state.rows_read();
    is_loading_ = !state.preload(touch, leader_.guarded([this] {
        is_loading_ = false;
        step();
    }));
    rows_before_ += state.rows_read() - before;
    if (is_loading_) return std::nullopt;
    return state.due_chunks(after, until, limit);
}

// False: the next step has to go on at the same entry.
bool DueReview::review_page(Due reason) {
    Cursor& cursor = cursors_[static_cast<size_t>(reason)];
    uint32_t limit = kReviewedPerStep - reviewed_;
    if (awaits_class(reason)) limit = std::min(limit, classes_.free_places(reason));
    if (limit == 0 || leader_.loop.now() < cursor.rests_until) return true;
    cursor.after.reason = reason;
    const auto page = read(cursor.after, is_timed(reason) ? stages_.now() : INT64_MAX, limit);
    if (!page) return false;
    const auto effects = [&] {
        const uint32_t places = reason == Due::class_space ? 0 : classes_.free_places(reason);
        return std::tuple(decided_.verdicts.size(), restaged_.chunks.size(), places);
    };
    const auto before = effects();
    size_t passed = 0;
    for (; passed < page->size() && (passed == 0 || has_budget()); ++passed) {
        const DueRow& entry = (*page)[passed];
        const bool is_taken = classes_.has(entry.chunk) || confirmed_.contains(entry.chunk);
        const auto row = is_taken ? std::nullopt : leader_.state.any_chunk(entry.chunk);
        if (row && !policies_.refresh(*row)) return false;
        if (row) review(entry, *row, false);
        cursor.after = entry;
    }
    if (passed == page->size() && passed < limit) cursor.after = {};
    if (effects() == before && reason != Due::changed)
        cursor.rests_until = leader_.loop.now() + kBetweenPolls;
    return true;
}

void DueReview::review(const DueRow& entry, const ChunkRow& row, bool is_confirmed) {
    ++reviewed_;
    const Stage stage = stages_.of(row, growth_.floor());
    const Due coding = coding_(row);
    // Replicas that are about to become shards need not move first.
    const bool is_converted = coding == Due::turn || coding == Due::copies;
    const StorageClass storage_class = is_converted ? row.storage_class : stage.storage_class;
    const auto is_there = [&](NodeId node) {
        return has_only_class(chunkds_, node, storage_class);
    };
    if (storage_class && storage_class != row.storage_class &&
        std::ranges::all_of(row.holders(), is_there))
        mark(row.id, Due::checking);  // not reported as a move
    if (stage.wanted != row.wanted || storage_class != row.storage_class)
        return restage(row, stage.wanted, storage_class);
    if (is_converted) return decide(entry, {.reason = coding});
    if (is_confirmed && entry.misplaced != 0) {
        const DueRow stored = leader_.state.due_chunk(row.id).value_or(DueRow());
        if (stored.stamp == entry.stamp)
            decide(stored, {.reason = Due::class_space, .misplaced = entry.misplaced});
        return;
    }
    if (!is_confirmed && (entry.reason == Due::changed || awaits_class(entry.reason)))
        bring_relatives(row);
    if (row.storage_class && !is_confirmed) {
        if (awaits_class(entry.reason)) return classes_.offer(entry, row);
        if (entry.reason == Due::changed || entry.reason == Due::turn ||
            entry.reason == Due::copies)
            return decide(entry, {.reason = Due::checking});
    }
    if (stage.yields_class && row.storage_class != kHdd && !stage.will_change_class() &&
        coding == Due::none)
        return decide(entry, {.reason = Due::cooling, .at = kUntilEvicted});
    const Policy& policy = stage.policy;
    const bool has_next_stage =
        stage.is_warm && (policy.cold_replicas != 0 || row.storage_class != policy.cold_class);
    if (!has_next_stage && coding != Due::cold) return decide(entry, {.reason = coding});
    const Nanos at =
        has_next_stage ? stage.cold_at : Stages::coded_at(row, policy, stage.cold_at - policy.cold);
    if (at <= stages_.now()) return decide(entry, {.reason = Due::writers});
    decide(entry, {.reason = stage.will_change_class() ? Due::cooling : Due::cold, .at = at});
}

// Each of them brings its own neighbors in turn, so a family of any size follows.
void DueReview::bring_relatives(const ChunkRow& row) {
    for (const ChunkRow& other : leader_.state.relatives(row, 1)) {
        const bool is_left_replicated = row.is_coded() && !other.is_coded();
        if (!is_left_replicated && other.storage_class == row.storage_class) continue;
        const std::optional<DueRow> entry = leader_.state.due_chunk(other.id);
        if (entry && !is_timed(entry->reason)) continue;  // it is reviewed soon anyway
        if ((is_left_replicated && !entry && coding_(other) != Due::none) ||
            stages_.of(other, 0).storage_class != other.storage_class)
            mark(other.id);
    }
}

// First the trash, then in the order in which the chunks would leave their class anyway.
void DueReview::evict() {
    if (queued(Due::cooling) == 0) return;
    pressure_.measure(queued(Due::evicting) != 0);
    if (!pressure_.exists()) eviction_ = {};
    if (!pressure_.exists() || queued(Due::evicting) >= kUnreviewedMax ||
        leader_.loop.now() < eviction_.rests_until)
        return;
    if (!eviction_.after.chunk) eviction_.after = {.reason = Due::cooling, .at = kUntilEvicted};
    const auto page = read(eviction_.after, INT64_MAX, kReviewedPerStep - reviewed_);
    if (!page) return;
    if (page->empty()) eviction_ = {{}, leader_.loop.now() + kBeat};
    for (const DueRow& entry : *page) {
        if (!has_budget() || !pressure_.exists()) return;
        ++reviewed_;
        eviction_.after = entry;
        const std::optional<ChunkRow> row = leader_.state.chunk(entry.chunk);
        if (!row || policies_.needs_refresh(*row)) continue;
        const Stage stage = stages_.of(*row, 0);
        const bool is_trash = entry.at == kUntilEvicted && stage.yields_class;
        if (!is_trash && (!stage.will_change_class() || stage.is_written)) continue;
        const StorageClass next = is_trash ? kHdd : stage.policy.cold_class;
        if (!is_trash && stage.cold_at > entry.at) {
            decide(entry, {.reason = Due::cooling, .at = stage.cold_at});
        } else if (pressure_.relieve(*row, next)) {
            restage(*row, row->wanted, next);
            mark(row->id, Due::evicting);
        }
    }
}

// The chunk stays queued.
void DueReview::restage(const ChunkRow& row, uint32_t wanted, StorageClass storage_class) {
    restaged_.chunks.push_back(row.id.value);
    restaged_.wanted.push_back(wanted);
    restaged_.classes.push_back(storage_class.value);
}

void DueReview::mark(ChunkId chunk, Due reason) {
    decided_.verdicts.emplace_back(chunk.value, 0u, 0, static_cast<uint32_t>(reason), 0u);
}

void DueReview::decide(const DueRow& entry, const DueRow& verdict) {
    if (entry.reason == verdict.reason && entry.at == verdict.at &&
        entry.misplaced == verdict.misplaced)
        return;
    decided_.verdicts.emplace_back(entry.chunk.value,
                                   entry.stamp,
                                   verdict.at,
                                   static_cast<uint32_t>(verdict.reason),
                                   verdict.misplaced);
}

// A backlog is worked off faster than the ticks come.
void DueReview::commit() {
    const bool has_verdicts =
        !decided_.verdicts.empty() || !decided_.layouts.empty() || decided_.walk;
    const auto done = [this, has_backlog = decided_.walk || !has_budget()](bool changed) {
        is_proposing_ = false;
        if (changed && has_backlog) next_.start(kBetweenReviews, [this] { step(); });
    };
    is_proposing_ = has_verdicts || !restaged_.chunks.empty();
    if (!restaged_.chunks.empty()) {
        propose(leader_, std::exchange(restaged_, {}), [has_verdicts, done](bool changed) {
            if (!has_verdicts) done(changed);
        });
    }
    if (has_verdicts) propose(leader_, std::exchange(decided_, {}), done);
}

}  // namespace lumeofs::metad
