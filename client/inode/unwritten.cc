// SPDX-License-Identifier: Apache-2.0
#include "client/inode/unwritten.h"

#include <algorithm>
#include <utility>

#include "common/base/planted_bug.h"

namespace lumeofs::client {
namespace {

constexpr size_t kFullPiecesInFlight = 64;
constexpr Nanos kEarlyFlushAfter = 200 * kMillisecond;  // for marked and closed files
constexpr Nanos kFlushMargin = 1 * kSecond;  // a flush takes time: begin before kDirtyAgeMax

}  // namespace

// --- decisions

WriteBackStep Unwritten::next_step(const WriteBackFacts& facts) const {
    using enum WriteBackStep;
    using State = WriteBackFacts::Lease;
    if (facts.is_halted) return wait;

    // These need no lease.
    if (facts.move_refused && buffer_.empty() && !allocation.under_way()) return stay_inline;
    if (!dirty() && is_awaited()) return finish_jobs;

    if (!facts.leases_count || facts.lease == State::none) return wait;

    const auto after_commit = [this](WriteBackStep step) { return committing() ? wait : step; };
    if (facts.has_unused_chunks) return after_commit(return_chunks);
    if (facts.is_small)
        return due(facts.lease == State::returning) != 0 ? after_commit(send_inline) : wait;
    if (commit_ == Request::cut) return wait;
    // The move must not overtake an inline write, and slots keep no order.
    if (facts.move_out_change != 0 && committing() && !facts.has_chunks) return wait;
    if (last_in_place_ > committed_ && !facts.may_overwrite &&
        !planted_bug("client.overwrite_unannounced"))
        return after_commit(announce);
    return send_pieces;
}

CommitStep Unwritten::next_commit(const WriteBackFacts& facts) const {
    const bool returning = facts.lease == WriteBackFacts::Lease::returning;
    if (committing() || (!is_awaited() && !returning)) return {};

    uint64_t covered = committed_;
    for (const FlushJob& job : jobs_) {
        if (buffer_.clean_up_to(job.target)) covered = std::max(covered, job.target);
    }
    // While several chunks are written at once, the tail could fill the memory before a job ends.
    if (facts.memory_is_short && tail_bytes_ >= kChunkSize / 4 && !closed_early_)
        covered = std::max(covered, buffer_.last_clean());
    if (buffer_.empty()) covered = last_change();

    const bool moves = facts.move_out_change != 0;
    if (moves && (facts.move_refused || covered < facts.move_out_change)) return {};
    const bool releases = returning && !facts.is_exclusive && buffer_.empty();
    if (covered <= committed_ && !(releases && facts.ends_with_commit)) return {};

    // The mtime, and how far the chunks have got, go with a later commit. The first one cannot
    // wait: a previous holder recognises a conflict by the mtime.
    const bool may_wait = std::ranges::all_of(jobs_, &FlushJob::data_only) &&
                          facts.mtime_committed && facts.size_committed && !chunks.has_new() &&
                          !returning && !moves && !is_late(facts.now);
    return {may_wait ? CommitStep::Kind::finish_jobs : CommitStep::Kind::commit, covered};
}

uint64_t Unwritten::due(bool returning) const {
    uint64_t target = returning ? last_change() : 0;
    for (const FlushJob& job : jobs_) target = std::max(target, job.target);
    return target > committed_ ? target : 0;
}

bool Unwritten::is_late(Nanos now) const {
    const bool is_urgent = closed_early_ || mark_ == PendingMark::in_force;
    const Nanos limit = is_urgent ? kEarlyFlushAfter : kDirtyAgeMax - kFlushMargin;
    return dirty_since_ != 0 && now - dirty_since_ >= limit;
}

// --- programs

void Unwritten::mark_pending() {
    mark_ = PendingMark::in_force;
    touch();
    marked_ = last_change();
}

void Unwritten::cancel_mark() {
    mark_ = PendingMark::ending;
    committed_ = last_change();
    dirty_since_ = 0;
}

void Unwritten::flush_requested(bool data_only, StatusDone done) {
    if (mark_ == PendingMark::in_force) end_mark();
    jobs_.push_back({last_change(), data_only, std::move(done)});
}

// --- pieces

std::optional<Unwritten::Piece> Unwritten::take_piece(uint64_t due) {
    if (buffer_.pieces_in_flight() >= kFullPiecesInFlight) return std::nullopt;
    std::optional<Piece> piece = buffer_.take_full();
    if (!piece && due > 0 && buffer_.has_room_for_short()) piece = buffer_.take_any(due);
    return piece;
}

void Unwritten::piece_ended(const Piece& piece, bool is_in_tail, Nanos now) {
    progressed_at_ = now;
    buffer_.finish(piece.offset);
    if (!is_in_tail) return;
    tail_.push_back(piece);
    tail_bytes_ += piece.data.size();
}

void Unwritten::trim_tail(uint64_t start) {
    std::erase_if(tail_, [start](const Piece& piece) { return piece.end() <= start; });
    tail_bytes_ = 0;
    for (Piece& piece : tail_) {
        if (piece.offset < start)
            piece = {start, piece.data.slice(start - piece.offset, piece.end() - start)};
        tail_bytes_ += piece.data.size();
    }
}

// --- commits

void Unwritten::commit_sent(bool cuts) {
    commit_ = cuts ? Request::cut : Request::commit;
    if (mark_ == PendingMark::in_force) end_mark();
}

void Unwritten::commit_covered(uint64_t covered) { committed_ = std::max(committed_, covered); }

void Unwritten::commit_ended(uint64_t tail_start, Nanos sent_at) {
    trim_tail(dirty() ? tail_start : kFileSizeLimit);
    dirty_since_ = dirty() ? std::max(dirty_since_, sent_at) : 0;
    closed_early_ &= dirty();
}

void Unwritten::chunks_return() {
    commit_ = Request::commit;
    chunks.clear();
    trim_tail(kFileSizeLimit);
}

std::vector<FlushJob> Unwritten::take_jobs(uint64_t up_to) {
    std::vector<FlushJob> ready;
    std::erase_if(jobs_, [&](FlushJob& job) {
        if (job.target > up_to) return false;
        ready.push_back(std::move(job));
        return true;
    });
    return ready;
}

// --- failures

void Unwritten::failed() {
    if (closed_early_) keep_mark();
}

bool Unwritten::take_for_salvage() { return !std::exchange(salvaged_, true); }

void Unwritten::requeue(uint64_t tail_start) {
    trim_tail(tail_start);
    buffer_.requeue(std::exchange(tail_, {}));
    tail_bytes_ = 0;
}

void Unwritten::discard() {
    buffer_.discard_all();
    trim_tail(kFileSizeLimit);
    for (const Piece& piece : allocation.cancel()) buffer_.finish(piece.offset);
    committed_ = last_change();
}

void Unwritten::retarget_jobs() {
    for (FlushJob& job : jobs_) job.target = last_change();
}

Unwritten::Charge Unwritten::recharge(uint64_t buffer_memory, Nanos now) {
    if (dirty() && dirty_since_ == 0) dirty_since_ = now;
    const Charge before = std::exchange(charge_, {buffer_memory, tail_bytes_});
    return {charge_.buffer - before.buffer, charge_.tail - before.tail};
}

}  // namespace lumeofs::client
