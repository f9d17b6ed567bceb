// SPDX-License-Identifier: Apache-2.0
// Opens: the handles of one file, and the leader's record of them, as a state machine. OpenFiles
// reports the events, and carries out next_step().
//
//   unregistered --Open is answered--> registered --last close--> cached or lingering
//        ^                                                            |
//        +-------------------------Release is sent--------------------+
//
// A closed file may be opened again at once, so its Release is delayed. A *lingering* file waits
// for a timer, and is released together with others. A *cached* file keeps its read lease until it
// is evicted. Requests go to the leader one at a time, so that a Release overtakes no Open.
// Pure; guarded by its inode.
#pragma once

#include <list>
#include <optional>

#include "common/env/loop.h"

namespace lumeofs::client {

// The uses that exclude each other across mounts (ETXTBSY).
struct OpenUse {
    bool writes = false;
    bool executes = false;
};

struct HandleKind {
    OpenUse use = {};
    bool may_map = false;    // O_RDWR: a program may store into a mapping
    bool is_cached = false;  // its reads go through the kernel's page cache
    bool appends = false;
};

// The state of the lease, the write-back and the mount on which a close depends.
struct CloseFacts {
    bool may_delay = true;

    bool has_lease = false;
    bool writes = false;  // under that lease
    bool is_shared = false;
    bool is_lease_cacheable = false;  // a valid read lease of a small, linked file without locks

    bool is_dirty = false;
    bool ends_with_commit = false;  // the lease cannot be returned without one
    bool is_busy = false;           // the lease is changing or awaited, or a commit is in flight
    bool is_in_log = false;         // the name log has entries for the file
};

enum class CloseStep : uint8_t {
    wait,
    linger,
    linger_synced,  // with a write lease that has no changes left
    send_ahead,     // write back and keep the lease; if that is not possible, return it
    return_lease,
    await_log,
    cache,
    release,
    forget,  // the leader has no record of it
};

// Opens is large on purpose: each event and each query is a method of a few lines.
class Opens {
public:
    // The leader's record of one use.
    enum class Record : uint8_t {
        none,
        valid,
        lapsed,  // the session's leases have expired since, so a conflicting use may exist (F7)
    };

    // --- decisions
    CloseStep next_step(const CloseFacts& facts) const;
    bool may_cache(const CloseFacts& facts) const;
    bool covers(OpenUse use) const;  // the leader's record admits such a handle

    // --- events from programs
    void handle_opened(const HandleKind& kind);
    void handle_closed(const HandleKind& kind);
    void writer_became_cached() { --direct_writers_; }
    void writer_descriptor_closed() { may_be_closed_ = true; }
    void data_written(uint32_t user) {
        may_be_closed_ = false;
        writing_user_ = user;
    }
    void data_read() { was_read_ = true; }
    void operation_began() { ++operations_; }  // it keeps the file open
    void operation_ended() { --operations_; }
    void last_lock_ended() { keeps_locks_ = false; }

    // --- events of requests
    void request_queued(Task send);  // it runs at once if no other one is unanswered
    void open_sent(OpenUse use) { requested_ = use; }
    void request_answered();  // runs the next one
    void requests_dropped() { queued_.clear(); }
    void open_granted(OpenUse use, bool is_cacheable);
    void open_in_doubt() {
        is_registered_ = true;
    }  // it may have taken effect, and needs a Release
    void writer_yielded(bool has) { has_yielding_writer_ = has; }  // to the last Open
    void create_granted(bool writes, bool is_new);
    void release_sent();

    // --- events from the leader
    void lease_revoked() { must_release_ = true; }
    void writing_ended() { writing_ = Record::none; }  // the leader has been told
    void execution_ended() { execution_ = Record::none; }
    void session_lapsed();

    // --- events of a closed file
    void linger_began(Nanos until) { lingers_until_ = until; }
    void linger_ended() { lingers_until_.reset(); }
    void release_hurried() { must_release_ = true; }
    bool log_wait_began();  // false: it is waiting already
    void log_wait_ended() { awaits_log_ = false; }
    void evicted() { is_cacheable_ = false; }

    // --- events that rebuild the state
    void restored_from_cache(Record execution);
    void session_inherited();  // by a live upgrade, after the handles
    // The handles of `lost` fail from now on, but the leader's record and the locks remain.
    void replaced(const Opens& lost, bool has_locks);

    // --- state
    uint32_t handles() const { return handles_; }
    uint32_t writers() const { return writers_; }
    bool has_direct_writers() const { return direct_writers_ > 0; }
    bool has_mappers() const { return mappers_ > 0; }
    bool is_only_executed() const { return executors_ == handles_; }
    uint32_t operations() const { return operations_; }
    bool wanted() const { return handles_ > 0 || operations_ > 0 || keeps_locks_; }
    OpenUse use() const { return {writers_ > 0, executors_ > 0}; }  // by the handles
    OpenUse requested_use() const { return requested_; }            // by the unanswered Open

    bool is_registered() const { return is_registered_; }
    bool is_registered_writer() const { return writing_ != Record::none; }
    Record execution() const { return execution_; }
    bool is_cacheable() const { return is_cacheable_; }  // a read lease may outlast the last close
    size_t requests() const { return queued_.size() + (has_request_ ? 1 : 0); }
    bool has_request() const { return has_request_; }
    std::optional<Nanos> lingers_until() const { return lingers_until_; }

    // Another mount has kept its pages, and would lose them to a read through ours.
    bool has_yielding_writer() const { return has_yielding_writer_; }
    bool is_new() const { return is_new_; }  // created here, and its writers are still open
    bool was_read() const { return was_read_; }
    uint32_t writing_user() const { return writing_user_; }  // the last; write-back counts for it
    // Since the last write. The kernel reports the last close of a handle late.
    bool may_be_closed() const { return may_be_closed_; }
    // It was opened for appending twice in a row, as a log is for each line.
    bool is_reopened_log() const { return is_reopened_log_; }

private:
    uint32_t handles_ = 0;
    uint32_t writers_ = 0;
    uint32_t direct_writers_ = 0;  // they bypass the page cache
    uint32_t mappers_ = 0;
    uint32_t executors_ = 0;
    uint32_t operations_ = 0;
    bool keeps_locks_ = false;  // of handles that this object does not count

    bool is_registered_ = false;
    Record writing_ = Record::none;
    Record execution_ = Record::none;
    bool is_cacheable_ = false;
    bool has_yielding_writer_ = false;

    bool has_request_ = false;
    OpenUse requested_;
    std::list<Task> queued_;  // an empty deque would allocate

    std::optional<Nanos> lingers_until_;
    bool awaits_log_ = false;
    bool must_release_ = false;  // without a delay; the next open ends this

    uint32_t writing_user_ = 0;
    bool is_new_ = false;
    bool was_read_ = false;
    bool may_be_closed_ = false;
    bool was_appended_ = false;  // by the last writer that was closed
    bool is_reopened_log_ = false;
};

}  // namespace lumeofs::client
