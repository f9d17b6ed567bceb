// SPDX-License-Identifier: Apache-2.0
#include "client/inode/opens.h"

#include <utility>

namespace lumeofs::client {

// --- decisions

CloseStep Opens::next_step(const CloseFacts& facts) const {
    using enum CloseStep;
    if (wanted()) return wait;
    if (facts.writes && (facts.is_dirty || facts.ends_with_commit)) {
        if (!facts.may_delay) return return_lease;
        if (is_reopened_log_) return linger;  // one write-back serves many lines
        // A stat or an open just after the close would wait for the commit that ends the lease.
        if (!facts.is_dirty && !facts.is_shared) return linger_synced;
        return facts.ends_with_commit ? return_lease : send_ahead;
    }
    if (facts.is_busy || has_request_) return wait;
    if (facts.is_in_log) return await_log;  // the leader may not know yet that it is open
    if (!is_registered_) return facts.has_lease ? return_lease : forget;
    if (!facts.may_delay || must_release_) return release;
    return may_cache(facts) ? cache : linger;
}

bool Opens::may_cache(const CloseFacts& facts) const {
    return is_cacheable_ && writing_ == Record::none && !lingers_until_ && facts.is_lease_cacheable;
}

bool Opens::covers(OpenUse use) const {
    return is_registered_ && (!use.writes || writing_ == Record::valid) &&
           (!use.executes || execution_ == Record::valid);
}

// --- programs

void Opens::handle_opened(const HandleKind& kind) {
    ++handles_;
    must_release_ = false;
    if (kind.may_map) ++mappers_;
    if (kind.use.executes) ++executors_;
    if (!kind.use.writes) return;
    ++writers_;
    if (!kind.is_cached) ++direct_writers_;
    may_be_closed_ = false;
    is_reopened_log_ = was_appended_ && kind.appends;
}

void Opens::handle_closed(const HandleKind& kind) {
    --handles_;
    if (kind.may_map) --mappers_;
    if (kind.use.executes) --executors_;
    if (!kind.use.writes) return;
    if (--writers_ == 0) is_new_ = false;
    if (!kind.is_cached) --direct_writers_;
    was_appended_ = kind.appends;
}

// --- requests

void Opens::request_queued(Task send) {
    if (std::exchange(has_request_, true)) return queued_.push_back(std::move(send));
    send();
}

void Opens::request_answered() {
    requested_ = {};
    has_request_ = !queued_.empty();
    if (!has_request_) return;
    const Task send = std::move(queued_.front());
    queued_.pop_front();
    send();
}

void Opens::open_granted(OpenUse use, bool is_cacheable) {
    is_registered_ = true;
    is_cacheable_ = is_cacheable;
    if (use.writes) writing_ = Record::valid;
    if (use.executes) execution_ = Record::valid;
}

void Opens::create_granted(bool writes, bool is_new) {
    open_granted({.writes = writes}, false);
    is_new_ = is_new;
}

void Opens::release_sent() {
    is_registered_ = false;
    writing_ = execution_ = Record::none;
}

void Opens::session_lapsed() {
    if (writing_ == Record::valid) writing_ = Record::lapsed;
    if (execution_ == Record::valid) execution_ = Record::lapsed;
}

bool Opens::log_wait_began() { return !std::exchange(awaits_log_, true); }

// --- rebuilding

void Opens::restored_from_cache(Record execution) {
    open_granted({}, true);
    execution_ = execution;
}

void Opens::session_inherited() {
    open_granted(use(), false);
    keeps_locks_ = handles_ == 0;
}

void Opens::replaced(const Opens& lost, bool has_locks) {
    is_registered_ = lost.is_registered_ || lost.has_request_;
    writing_ = lost.writing_;
    keeps_locks_ = has_locks;
}

}  // namespace lumeofs::client
