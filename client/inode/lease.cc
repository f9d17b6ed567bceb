// SPDX-License-Identifier: Apache-2.0
#include "client/inode/lease.h"

#include <algorithm>

namespace lumeofs::client {

// --- decisions

LeaseStep Lease::next_step(const LeaseFacts& facts) const {
    using enum LeaseStep;
    const LeaseStep request_or_wait = may_request(facts) ? request : wait;
    if (lost_) return fail_waiters;
    if (is_running_waiter_) return wait;
    if (reclaiming()) return request_or_wait;
    if (releasing()) return wait;
    // An exclusive operation may be waiting for a flush, which needs the lease.
    if (is_exclusive()) return forgotten() ? request_or_wait : wait;
    if (returning() && !facts.needs_commit) return send_return;
    if (forgotten()) return request_or_wait;
    if (returning()) return wait;  // for the last commit
    if (waiters_.empty()) return has_yielded() && !facts.is_paused ? request_or_wait : idle;
    if (!writes()) return request_or_wait;
    if (!span_.contains(waiters_.front().span)) return begin_return;
    if (waiters_.front().first_byte < first_byte_) return request_or_wait;
    return facts.is_session_valid ? run_waiter : wait;
}

bool Lease::may_request(const LeaseFacts& facts) const {
    if (is_requested_ || unanswered_returns_ > 0) return false;
    // A reclaim compares the file with the outcome of this client's last change.
    return !reclaiming() || (!facts.change_unanswered && exclusive_ != Exclusive::resizing);
}

bool Lease::busy() const {
    return is_requested_ || forgotten() || returning() || releasing() || unanswered_returns_ > 0;
}

// --- events

void Lease::granted(wire::LeaseMode mode, bool shared, ChunkSpan span, uint64_t first_byte) {
    mode_ = mode;
    yielded_ = wire::LeaseMode::none;
    shared_ = shared || !span.whole() || first_byte > 0;
    span_ = span;
    first_byte_ = first_byte;
    standing_ = Standing::confirmed;
    if (phase_ == Phase::none) phase_ = Phase::held;
}

void Lease::recall_received(uint64_t last_grant) {
    last_recalled_grant_ = std::max(last_recalled_grant_, last_grant);
}

void Lease::return_began() {
    if (phase_ == Phase::held) phase_ = Phase::returning;
}

void Lease::commit_refused() {
    if (releasing()) phase_ = Phase::returning;
}

void Lease::inherited_commit_ended() {
    if (phase_ != Phase::none) phase_ = is_revoked_ ? Phase::returning : Phase::held;
}

void Lease::return_sent() {
    is_revoked_ = false;
    yields_to_.reset();
    ++returns_;
    ++unanswered_returns_;
}

void Lease::yield_ended() {
    yields_to_.reset();
    yielded_ = wire::LeaseMode::none;
}

void Lease::ended() {
    if (std::exchange(yields_to_, std::nullopt) && held() && !lost_) yielded_ = mode_;
    phase_ = Phase::none;
    standing_ = Standing::confirmed;
    mode_ = wire::LeaseMode::none;
    shared_ = false;
    span_ = {};
    first_byte_ = 0;
}

void Lease::leader_forgot() {
    if (lost_) return;
    commit_refused();
    yields_to_.reset();
    mode_ = wire::LeaseMode::none;
    standing_ = std::max(standing_, Standing::forgotten);
}

void Lease::reclaim_began(Reclaim scope) {
    leader_forgot();
    standing_ = std::max(
        standing_, scope == Reclaim::all ? Standing::reclaims_all : Standing::reclaims_buffered);
}

StatusDone Lease::take_next_waiter() {
    LeaseWaiter waiter = std::move(waiters_.front());
    waiters_.pop_front();
    is_running_waiter_ = true;
    if (waiter.exclusive) exclusive_ = Exclusive::preparing;
    return std::move(waiter.run);
}

}  // namespace lumeofs::client
