// SPDX-License-Identifier: Apache-2.0
// Lease: this client's lease on one file, and the operations that wait for it, as a state machine.
// Leases reports the events, and carries out next_step().
//
//   none       granted                                       -> held
//   held       a recall, a close, or other chunks are needed -> returning: changes are flushed
//   returning  nothing is left to flush, so GiveBack is sent -> none
//              the last commit is sent, and ends the lease   -> releasing: it must not be used
//   releasing  that commit is answered                       -> none; if it is refused: returning
//
// A lease that ends after yield_agreed() is *yielded*: the leader still protects the kernel's
// pages, and the lease is requested again at once (F9).
//
// A write lease may begin at a *first byte*, because other mounts keep the pages before it (F10).
// An operation that needs those bytes requests them while the lease is held.
//
// Three things can happen in any of these phases:
//   forgotten  The leader does not know the lease. It is requested again before anything else is
//              sent for the file.
//   reclaim    As above, but another client may have held it meanwhile. Write-back is suspended
//              until the new grant shows that the file is unchanged.
//   lost       The session has ended, or the changes conflict. This is final, and all operations on
//              the file fail [21].
//
// Two rules make late messages harmless:
//   - Every grant has a number, and a recall names the last one that was sent. A grant that arrives
//     after such a recall is void [27].
//   - A grant is void if the lease was returned after its request. No lease is requested while a
//     return is unanswered.
// Pure; guarded by its inode.
#pragma once

#include <algorithm>
#include <list>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "client/base/types.h"
#include "common/env/loop.h"
#include "common/wire/chunk_span.h"
#include "common/wire/messages.h"

namespace lumeofs::client {

// An operation that needs the write lease. No other one begins until an exclusive one has ended.
struct LeaseWaiter {
    bool exclusive = false;
    StatusDone run;  // with an error if the lease cannot be obtained
    ChunkSpan span = {};
    uint64_t first_byte = 0;  // that it changes; kFileSizeLimit: it appends
    Nanos since = 0;
};

// The state of the write-back and the session on which a step depends.
struct LeaseFacts {
    bool needs_commit = false;       // the lease cannot be returned without one
    bool change_unanswered = false;  // a commit or an allocation is in flight
    bool is_session_valid = true;
    bool is_paused = false;  // for a live upgrade: a yielded lease is left to the successor
};

enum class LeaseStep : uint8_t {
    wait,
    fail_waiters,  // the file is lost
    request,       // the write lease, or a yielded one
    send_return,
    begin_return,  // the lease does not cover the next operation
    run_waiter,
    idle,  // no operation needs the lease
};

// The state that a reclaim protects from changes by other clients.
enum class Reclaim : uint8_t {
    buffered,  // only the buffered changes
    all,       // also the kernel's pages, or an exclusive operation
};

// Lease is large on purpose: each event and each query is a method of a few lines.
class Lease {
public:
    // --- decisions
    LeaseStep next_step(const LeaseFacts& facts) const;
    // `returns_then`: returns() at the time of the request.
    bool accepts_grant(uint64_t number, uint64_t returns_then) const {
        return !lost_ && number > last_recalled_grant_ && returns_then == returns_;
    }

    // --- events of requests
    void request_sent() { is_requested_ = true; }
    void request_answered() { is_requested_ = false; }
    void granted(wire::LeaseMode mode, bool shared, ChunkSpan span = {}, uint64_t first_byte = 0);
    void extended(uint64_t first_byte) { first_byte_ = std::min(first_byte_, first_byte); }

    // --- events of recalls
    void recall_received(uint64_t last_grant);
    void revoke_deferred() { is_revoked_ = true; }  // until the changes are flushed
    // False: this recall is being handled already.
    bool flush_recall_received(uint64_t number) { return flush_recalls_.insert(number).second; }
    void flush_recall_ended(uint64_t number) { flush_recalls_.erase(number); }

    // --- events of the return
    void return_began();
    void last_commit_began() { phase_ = Phase::releasing; }
    void commit_sent(uint64_t request) { commit_request_ = request; }
    void commit_refused();
    void inherited_commit_ended();  // a replay has halted the file with last_commit_began()
    void return_sent();
    void return_answered() { --unanswered_returns_; }
    void close_sent() { ++returns_; }  // it returns the lease too
    void ended();

    // --- events of a yield
    bool yield_proposed() { return !std::exchange(is_yield_proposed_, true); }  // false: twice
    void yield_answered() { is_yield_proposed_ = false; }
    void yield_agreed(uint64_t recall) { yields_to_ = recall; }
    void yield_inherited(wire::LeaseMode mode) { yielded_ = mode; }
    void yield_ended();  // the pages are gone, or no longer protected

    // --- events of failures
    void leader_forgot();               // ignored if the file is lost
    void reclaim_began(Reclaim scope);  // it ends with granted() or ended()
    void file_lost() { lost_ = true; }

    // --- events of operations
    void operation_queued(LeaseWaiter waiter) { waiters_.push_back(std::move(waiter)); }
    StatusDone take_next_waiter();  // an exclusive one has the file from now on
    // Until then the lease takes no step, so that a long queue does not recurse.
    void waiter_returned() { is_running_waiter_ = false; }
    std::list<LeaseWaiter> take_waiters() { return std::exchange(waiters_, {}); }
    void exclusive_flushed() { exclusive_ = Exclusive::running; }
    void resize_sent() { exclusive_ = Exclusive::resizing; }
    void resize_answered() { exclusive_ = Exclusive::running; }
    void exclusive_ended() { exclusive_ = Exclusive::none; }
    // After a crash, no operation begins until the leader knows that the file is open.
    void reopen_began() { exclusive_ = Exclusive::preparing; }
    void reopen_ended() { exclusive_ = Exclusive::none; }
    // A read waits until the lease has ended, or is usable again.
    void reader_queued(Task retry) { readers_.push_back(std::move(retry)); }
    std::vector<Task> take_readers() { return std::exchange(readers_, {}); }

    // --- state
    wire::LeaseMode mode() const { return mode_; }  // as the leader knows it
    bool held() const { return mode_ != wire::LeaseMode::none; }
    bool writes() const { return mode_ == wire::LeaseMode::write; }
    bool writes_from_start() const { return writes() && first_byte_ == 0; }
    bool may_write() const { return writes() && phase_ == Phase::held; }
    bool shared() const { return shared_; }  // others had the file open when it was granted
    ChunkSpan span() const { return span_; }
    uint64_t first_byte() const { return first_byte_; }
    bool partial() const { return !span_.whole(); }  // others may write the remaining chunks
    bool returning() const { return phase_ == Phase::returning; }
    bool releasing() const { return phase_ == Phase::releasing; }
    bool forgotten() const { return standing_ != Standing::confirmed; }
    bool reclaiming() const { return standing_ > Standing::forgotten; }
    bool reclaims_all() const { return standing_ == Standing::reclaims_all; }
    bool is_lost() const { return lost_; }
    // The leader knows that this client has no lease.
    bool gone() const { return phase_ == Phase::none && unanswered_returns_ == 0; }
    bool busy() const;  // it is being requested or returned
    bool is_revoked() const { return is_revoked_; }
    bool is_recalled() const { return is_revoked_ || !flush_recalls_.empty(); }
    bool will_yield() const { return yields_to_.has_value(); }
    bool yields_to(uint64_t recall) const { return yields_to_ == recall; }
    wire::LeaseMode yielded() const { return yielded_; }
    bool has_yielded() const { return yielded_ != wire::LeaseMode::none; }
    uint64_t returns() const { return returns_; }
    uint64_t commit_request() const { return commit_request_; }  // 0: it is in the name log

    bool is_exclusive() const { return exclusive_ != Exclusive::none; }
    // An fallocate writes to the chunkds by itself, so a reclaim cannot suspend it.
    bool may_suspend() const { return exclusive_ != Exclusive::running; }
    const std::list<LeaseWaiter>& waiters() const { return waiters_; }
    bool has_waiters() const { return !waiters_.empty(); }
    bool has_readers() const { return !readers_.empty(); }

private:
    enum class Phase : uint8_t { none, held, returning, releasing };
    enum class Standing : uint8_t { confirmed, forgotten, reclaims_buffered, reclaims_all };
    enum class Exclusive : uint8_t {
        none,
        preparing,  // it waits for a flush, or for the reopen
        running,
        resizing,  // the leader is setting the size
    };

    bool may_request(const LeaseFacts& facts) const;

    Phase phase_ = Phase::none;
    Standing standing_ = Standing::confirmed;
    Exclusive exclusive_ = Exclusive::none;
    wire::LeaseMode mode_ = wire::LeaseMode::none;
    wire::LeaseMode yielded_ = wire::LeaseMode::none;
    std::optional<uint64_t> yields_to_;  // the recall
    bool is_yield_proposed_ = false;
    ChunkSpan span_;
    uint64_t first_byte_ = 0;
    bool shared_ = false;
    bool lost_ = false;
    bool is_requested_ = false;
    bool is_running_waiter_ = false;
    bool is_revoked_ = false;  // the leader waits for the return
    int unanswered_returns_ = 0;
    uint64_t returns_ = 0;
    uint64_t last_recalled_grant_ = 0;
    uint64_t commit_request_ = 0;
    std::set<uint64_t> flush_recalls_;
    std::list<LeaseWaiter> waiters_;  // an empty deque would allocate
    std::vector<Task> readers_;
};

}  // namespace lumeofs::client
