// SPDX-License-Identifier: Apache-2.0
// KernelPages: the kernel's cached pages of one file, as a state machine. Pages reports the events,
// and carries out next_step(). coherence/pages.h states the coherence rules.
//
// A read into the page cache, or a write through it, is queued until a lease *covers* the pages. A
// *sweep* invalidates them before that lease ends:
//
//   serving       sweep_requested    -> due
//   due           sweep_began        -> draining: reads in progress end
//   draining      invalidation_sent  -> invalidating
//   invalidating  sweep_ended        -> serving, without a cover; sweep_repeated -> draining
//
// A sweep for a recall spares the pages that a prefix lease covers (F10), and ends with that cover.
// No request is served under it.
//
// Requests are still served while a sweep is due, so that a program can use a page that it has just
// fetched. From then on they are queued. Pure; guarded by its inode.
#pragma once

#include <map>
#include <optional>
#include <utility>
#include <vector>

#include "client/base/types.h"
#include "common/env/loop.h"

namespace lumeofs::client {

// The state of the lease, the opens and the mount on which a step depends.
struct PageFacts {
    bool is_lost = false;
    bool has_mappers = false;       // a handle may store into a mapping
    bool lease_suffices = false;    // the file's own lease can cover the pages
    bool is_writing = false;        // this client has the write lease, or uncommitted changes
    bool are_reads_paused = false;  // for a live upgrade
    bool is_cluster_stopped = false;
};

enum class PageStep : uint8_t {
    wait,
    serve,           // the queued requests
    use_file_lease,  // and serve them
    serve_unleased,  // no write lease can be obtained
    request_shared,
    request_write,
};

// KernelPages is large on purpose: each event and each query is a method of a few lines.
class KernelPages {
public:
    enum class Cover : uint8_t {
        none,
        prefix,     // a prefix lease
        shared,     // the read lease of the file's attributes
        exclusive,  // the file's own lease
    };
    struct Request {
        DataRange locked;  // the kernel keeps these pages locked and empty until the answer
        StatusDone go;
        FatePtr fate = {};  // the pages are unlocked once the caller has given up
        bool is_write = false;
    };
    // A write whose bytes are missing from pages that the kernel may still write back.
    struct Bypass {
        int32_t pid = 0;
        uint64_t offset = 0;
        Buffer data;
        uint64_t zeros = 0;  // the length of a hole, instead of data
    };

    // --- decisions
    PageStep next_step(const PageFacts& facts) const;
    bool may_serve_unleased(const PageFacts& facts) const;
    bool accepts_grant(uint64_t number) const { return number > last_recalled_grant_; }  // [27]

    // --- events of the kernel's requests
    void request_queued(Request request) { queued_.push_back(std::move(request)); }
    std::vector<Request> take_queued() { return std::exchange(queued_, {}); }
    void read_began(uint64_t number, DataRange range, Task restart);
    // False: it has been restarted, so this result is void.
    bool read_ended(uint64_t number) { return reads_.erase(number) > 0; }
    std::map<uint64_t, Task> take_reads() { return std::exchange(reads_, {}); }  // to restart them
    // A read has filled pages that a write in progress may have changed before.
    void refilled(DataRange range, int32_t pid);
    std::vector<DataRange> take_refilled(DataRange within, int32_t writer);  // by other threads
    void write_began() { ++writes_; }
    void write_ended() { --writes_; }
    void append_served() { is_revoked_ = false; }  // the rest of its call needs the lease
    void pages_filled(uint64_t end);
    void pages_dropped(uint64_t from) { valid_end_ = from; }
    void bypass_began(uint64_t number, Bypass write) { bypasses_[number] = std::move(write); }
    void bypass_ended(uint64_t number) { bypasses_.erase(number); }

    // --- events of the kernel's write-back of mapped pages
    void write_back_began(uint64_t number);
    void write_back_awaited(uint64_t number, Task done);
    std::vector<Task> write_back_ended(uint64_t number);  // returns its waiters
    void file_write_failed(Errc why) {                    // a page that is being written fails too
        ++failures_;
        last_failure_ = why;
    }
    void stores_inherited() { has_stores_ = true; }  // from the previous client
    void collection_began() { ++collections_; }      // the kernel is asked for its dirty pages
    void collection_ended() { --collections_; }
    void quota_overdrawn(bool is_overdrawn) { is_overdrawn_ = is_overdrawn; }  // by such a page

    // --- events of leases
    void lease_requested() { is_lease_requested_ = true; }
    void lease_answered() { is_lease_requested_ = false; }
    // Cover::none: it was refused. False: nothing changes, and no request is served.
    bool lease_decided(Cover cover, Nanos now);
    void shared_recalled(uint64_t last_grant);
    void prefix_granted(uint64_t end);  // at a page's start; with the recall of the present cover
    void prefix_ended() { prefix_end_ = 0; }
    void lease_revoked() { is_revoked_ = true; }
    void file_leased() { cover_ = Cover::exclusive; }  // requires: they are covered
    void writes_refused(bool are_refused) { are_writes_refused_ = are_refused; }  // by the volume
    void became_stale() { is_stale_ = is_covered(); }
    bool take_staleness() { return std::exchange(is_stale_, false); }
    bool version_requested() {
        return !std::exchange(is_version_requested_, true);
    }  // false: twice
    void version_answered() { is_version_requested_ = false; }
    void served_unleased(uint64_t data_version) { unleased_version_ = data_version; }
    void version_leased(uint64_t data_version);  // the file has it under a write lease
    void pages_inherited(Cover cover);           // from a crashed client
    void last_handle_closed();                   // the next open decides whether the pages stay

    // --- events of a sweep
    void sweep_awaited(Task done) { sweep_waiters_.push_back(std::move(done)); }
    bool sweep_requested();  // false: one is due or in progress already
    void sweep_began(Nanos now);
    void invalidation_sent();
    void sweep_repeated() { phase_ = Phase::draining; }  // requests had to be served meanwhile
    std::vector<Task> sweep_ended();                     // returns its waiters
    // Until then no request is served, because a waiter may be about to return the lease.
    void sweep_waiters_ran() { is_revoked_ = is_running_waiters_ = false; }

    // --- state
    Cover cover() const { return cover_; }
    bool is_covered() const { return cover_ != Cover::none; }
    bool has_only_prefix() const { return cover_ == Cover::prefix; }
    bool may_be_filled() const { return cover_ > Cover::prefix; }
    uint64_t prefix_end() const { return prefix_end_; }  // a sweep spares the earlier pages
    bool has_sweep() const { return phase_ != Phase::serving; }
    bool is_invalidating() const { return phase_ == Phase::invalidating; }
    bool is_sweep_awaited() const { return !sweep_waiters_.empty(); }
    // The sweep ends the write lease, unless an append is served first.
    bool is_revoked() const { return is_revoked_; }
    bool is_collecting() const { return collections_ > 0; }
    bool is_overdrawn() const { return is_overdrawn_; }
    bool are_writes_refused() const { return are_writes_refused_; }
    bool is_lease_requested() const { return is_lease_requested_; }
    bool are_gone() const { return !is_covered() && !has_sweep() && !is_lease_requested_; }
    Nanos since() const { return since_; }             // the grant, or the beginning of the sweep
    uint64_t valid_end() const { return valid_end_; }  // the kernel has no valid page from here on
    bool has_stores() const { return has_stores_; }    // it has written a mapped page back
    std::optional<uint64_t> unleased_version() const { return unleased_version_; }
    const std::vector<Request>& queued() const { return queued_; }
    uint64_t failures() const { return failures_; }
    Errc last_failure() const { return last_failure_; }
    bool has_reads() const { return !reads_.empty(); }
    bool has_writes() const { return writes_ > 0; }  // each may hold the lock of a page
    const std::map<uint64_t, Bypass>& bypasses() const { return bypasses_; }
    const std::map<uint64_t, std::vector<Task>>& write_backs() const { return write_backs_; }

private:
    enum class Phase : uint8_t { serving, due, draining, invalidating };
    struct Refill {
        DataRange range;
        int32_t pid = 0;
    };

    Cover cover_ = Cover::none;
    Phase phase_ = Phase::serving;
    bool is_revoked_ = false;
    bool is_running_waiters_ = false;
    bool is_lease_requested_ = false;
    bool is_version_requested_ = false;
    bool has_stores_ = false;
    bool is_stale_ = false;
    bool is_overdrawn_ = false;
    bool are_writes_refused_ = false;
    uint32_t collections_ = 0;
    uint32_t writes_ = 0;
    Nanos since_ = 0;
    uint64_t last_recalled_grant_ = 0;
    uint64_t valid_end_ = 0;
    uint64_t prefix_end_ = 0;
    uint64_t failures_ = 0;
    Errc last_failure_ = Errc::ok;
    std::optional<uint64_t> unleased_version_;  // of the data that was served without a lease

    std::vector<Request> queued_;
    std::map<uint64_t, Task> reads_;
    std::map<uint64_t, Bypass> bypasses_;
    std::map<uint64_t, std::vector<Task>> write_backs_;  // unanswered, and the waiters of each
    std::vector<Refill> refills_;                        // since the last sweep or cached write
    std::vector<Task> sweep_waiters_;
};

}  // namespace lumeofs::client
