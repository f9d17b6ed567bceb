// SPDX-License-Identifier: Apache-2.0
// Leases: requests and returns the leases of files, and handles recalls. step() carries out
// Lease::next_step(). Every event ends in an Advance (advance.h).
//
//   F4  A client caches and buffers only the chunks that its lease covers. It trusts the file's
//       size and times only under a lease of the whole file.
//   R4  Data that this client has acknowledged ends up in its file or in a recovery directory.
//
// If a write lease is lost with changes pending, the client *reclaims* the file: it waits for the
// outcome of its requests, takes the lease again and compares the change counter, owner, mode and
// flags with the last commit. If they match, it writes everything uncommitted again. Otherwise, or
// if the session has ended, the data is salvaged and the file's handles return Errc::io. Appends to
// a shared file are repeated at its new end instead.
// single-thread: the loop.
#pragma once

#include <functional>
#include <vector>

#include "client/coherence/flusher.h"
#include "client/inode/inodes.h"
#include "client/names/known_names.h"
#include "client/rpc/chunk_client.h"
#include "client/rpc/meta_client.h"
#include "common/env/own_loop.h"

namespace lumeofs::client {

struct LeaseEvents {
    std::function<void(const InodePtr&)> close;  // if it is unused
    std::function<void(const Inode&)> salvage;   // its changes are about to be dropped
    std::function<bool(InodeId)> has_locks;
};

class Leases {
public:
    Leases(OwnLoop& loop,
           MetaClient& meta,
           KnownNames& names,
           ChunkClient& chunks,
           Inodes& inodes,
           Flusher& flusher,
           const Advance& advance,
           LeaseEvents events);

    // --- for Mount::advance()
    bool step(const InodePtr& inode);  // true: another step may be possible now
    bool is_idle(const Inode& inode) const { return next_step(inode) == LeaseStep::idle; }

    // --- for operations
    bool counts(const Inode& inode) const;      // held for the whole file, and its time is not over
    bool knows_attr(const Inode& inode) const;  // without asking the leader
    // Without waiting. The arguments are those of a LeaseWaiter.
    bool may_write_now(const Inode& inode, ChunkSpan span = {}, uint64_t first_byte = 0) const;
    // Runs `run` under the write lease; an error says why there is none.
    void need_write(const InodePtr& inode,
                    StatusDone run,
                    ChunkSpan span = {},
                    uint64_t first_byte = 0) {
        queue(inode, {false, std::move(run), span, first_byte});
    }
    // Runs `run` with the file to itself, when all changes are flushed, or have failed; nobody else
    // begins until it calls `end`. `refused`: there is no lease, or it has ended by then.
    using Alone = std::function<void(const Status& flushed, const Task& end)>;
    void need_alone(const InodePtr& inode, StatusDone refused, Alone run);
    void note_read(Inode& inode) { inode.use.data_read(loop_.now()); }
    void note_write(Inode& inode, uint64_t bytes);
    // After a read without a lease. Requests one once the file has stopped changing.
    void note_unleased_read(const InodePtr& inode, uint64_t version);
    // Ends a shared lease that is no longer new: the next grant tells if the file is still shared.
    void recheck_sharing(const InodePtr& inode);

    // --- for opens and closes
    void take(const InodePtr& inode, uint64_t returns_then, const wire::MetaReplyT& reply);
    void return_lease(const InodePtr& inode);  // gives it back when all changes are flushed
    // `done` is told whether the leader will protect the pages. `recall`: 0 if there is none.
    void propose_yield(const InodePtr& inode, uint64_t recall, std::function<void(bool)> done);
    void set_paused(bool is_paused) { is_paused_ = is_paused; }
    // A call waits for the file: its entries in the name log must not wait for the batch timer.
    void hurry_log(const Inode& inode);
    // Flushes idle shared files and returns their leases, so that a crash here delays nobody.
    void tick();

    // --- what the session tells
    // Calls `obey` at once, unless a busy writer has only just received this lease.
    void after_turn(const wire::RecallT& recall, const Task& obey);
    void on_recall(const wire::RecallT& recall);
    void on_lost(InodeId ino);  // to others: the leader had not heard of us for too long
    void on_lapsed();
    void abandon(InodeId ino);  // its changes cannot be written in place
    void on_session_lost();
    void on_time();  // leases count again
    // Before an Attach: files that we only read were free for others when our time was over, and no
    // later leader knows of our leases on them.
    void drop_expired();
    std::vector<wire::OpenRecordT> declare() const;
    // Each beat tells those who wait for us that we are at it, and which chunkds we cannot reach
    // [28 alive, and not answering].
    void say_obeying();

    uint64_t files_lost() const { return files_lost_; }

private:
    LeaseStep next_step(const Inode& inode) const;
    void acquire(const InodePtr& inode);
    void queue(const InodePtr& inode, LeaseWaiter waiter);
    bool may_show(const Inode& inode) const;
    void on_acquired(const InodePtr& inode, uint64_t returns_then, const MetaAnswer& answer);
    void fail_waiters(Inode& inode, const Status& status);
    void fail(const InodePtr& inode);
    void end_reclaim(const InodePtr& inode, const wire::MetaReplyT& grant);
    bool append_again(const InodePtr& inode, const wire::MetaReplyT& grant);
    void on_flush_recall(const InodePtr& inode, uint64_t number);
    void show(const Inode& inode, uint64_t look);
    void acknowledge(InodeId ino, uint64_t number, wire::RecallKind kind);

    OwnLoop& loop_;
    MetaClient& meta_;
    KnownNames& names_;
    ChunkClient& chunks_;
    Inodes& inodes_;
    Flusher& flusher_;
    const Advance& advance_;
    const LeaseEvents events_;
    bool is_paused_ = false;
    uint64_t files_lost_ = 0;  // with a lease that was given away
};

}  // namespace lumeofs::client
