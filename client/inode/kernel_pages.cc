// SPDX-License-Identifier: Apache-2.0
#include "client/inode/kernel_pages.h"

#include <algorithm>

namespace lumeofs::client {

// --- decisions

PageStep KernelPages::next_step(const PageFacts& facts) const {
    using enum PageStep;
    if (queued_.empty() || phase_ > Phase::due || is_running_waiters_) return wait;
    const bool has_write = std::ranges::any_of(queued_, &Request::is_write);
    if (has_write && is_revoked_) return wait;
    if (may_be_filled() || facts.is_lost) return serve;
    if (has_only_prefix() && has_sweep()) return wait;
    if (facts.are_reads_paused && !has_write) return wait;
    if (facts.lease_suffices) return use_file_lease;
    if (facts.is_cluster_stopped && may_serve_unleased(facts)) return serve_unleased;
    if (is_lease_requested_ || is_version_requested_) return wait;
    return facts.has_mappers ? request_write : request_shared;
}

// A change of this client that commits later would look like a conflict.
bool KernelPages::may_serve_unleased(const PageFacts& facts) const {
    return facts.has_mappers && !has_stores_ && !facts.is_writing &&
           !std::ranges::all_of(queued_, &Request::is_write);
}

// --- the kernel's requests

void KernelPages::read_began(uint64_t number, DataRange range, Task restart) {
    pages_filled(range.end());
    reads_[number] = std::move(restart);
}

void KernelPages::refilled(DataRange range, int32_t pid) {
    constexpr size_t kKept = 4'096;  // no write is overtaken by more reads
    if (refills_.size() == 2 * kKept) refills_.erase(refills_.begin(), refills_.begin() + kKept);
    refills_.push_back({range, pid});
}

std::vector<DataRange> KernelPages::take_refilled(DataRange within, int32_t writer) {
    std::vector<DataRange> found;
    for (const auto& [range, reader] : std::exchange(refills_, {})) {
        const uint64_t from = std::max(range.offset, within.offset),
                       to = std::min(range.end(), within.end());
        if (from < to && (reader != writer || is_unidentified(reader)))
            found.push_back({from, to - from});
    }
    return found;
}

void KernelPages::pages_filled(uint64_t end) { valid_end_ = std::max(valid_end_, end); }

void KernelPages::write_back_began(uint64_t number) {
    has_stores_ = true;
    write_backs_.try_emplace(number);
}

void KernelPages::write_back_awaited(uint64_t number, Task done) {
    write_backs_.at(number).push_back(std::move(done));
}

std::vector<Task> KernelPages::write_back_ended(uint64_t number) {
    return std::move(write_backs_.extract(number).mapped());
}

// --- leases

bool KernelPages::lease_decided(Cover cover, Nanos now) {
    if (may_be_filled() || (has_only_prefix() && has_sweep())) return false;
    cover_ = std::max(cover_, cover);
    since_ = now;
    return true;
}

void KernelPages::shared_recalled(uint64_t last_grant) {
    last_recalled_grant_ = std::max(last_recalled_grant_, last_grant);
}

void KernelPages::prefix_granted(uint64_t end) {
    if (may_be_filled() && !has_sweep()) prefix_end_ = end;
}

void KernelPages::version_leased(uint64_t data_version) {
    if (unleased_version_ == data_version) unleased_version_.reset();
}

void KernelPages::pages_inherited(Cover cover) {
    cover_ = cover;
    valid_end_ = kFileSizeLimit;
}

void KernelPages::last_handle_closed() {
    prefix_ended();
    if (has_sweep()) return;
    cover_ = Cover::none;
    is_stale_ = is_overdrawn_ = false;
    unleased_version_.reset();
}

// --- sweeps

bool KernelPages::sweep_requested() {
    if (has_sweep()) return false;
    phase_ = Phase::due;
    return true;
}

void KernelPages::sweep_began(Nanos now) {
    phase_ = Phase::draining;
    since_ = now;
}

void KernelPages::invalidation_sent() {
    phase_ = Phase::invalidating;
    refills_.clear();
}

std::vector<Task> KernelPages::sweep_ended() {
    cover_ = prefix_end_ > 0 ? Cover::prefix : Cover::none;
    valid_end_ = std::exchange(prefix_end_, 0);
    phase_ = Phase::serving;
    is_running_waiters_ = true;
    unleased_version_.reset();
    bypasses_.clear();
    refills_.clear();
    return std::exchange(sweep_waiters_, {});
}

}  // namespace lumeofs::client
