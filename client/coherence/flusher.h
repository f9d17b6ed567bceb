// SPDX-License-Identifier: Apache-2.0
// Flusher: writes changes back. Bytes go to the chunkds in pieces, several in flight, then one
// commit of size and times to the leader; a small file goes in one WriteInline.
//
//   A5  Before the first byte of a chunk is overwritten under a lease, a commit has advanced the
//       file's version and times. Cached copies and backups notice the change even after a crash.
//
// All of it uses reserved slots and waits for no recall, as recalls wait for it [29]. step()
// carries out Unwritten::next_step(). The answers to its requests become events of the write-back
// and the lease, and end in an Advance (advance.h).
// single-thread: the loop.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <vector>

#include "client/coherence/page_batches.h"
#include "client/inode/commit.h"
#include "client/inode/inodes.h"
#include "client/inode/spare_pool.h"
#include "client/inode/write_shares.h"
#include "client/names/known_names.h"
#include "client/rpc/chunk_client.h"
#include "client/rpc/meta_client.h"
#include "common/env/own_loop.h"

namespace lumeofs::client {

class Flusher {
public:
    // A write-back has failed, and its changes are about to be dropped.
    using OnFailure = std::function<void(Inode&, Errc)>;

    Flusher(OwnLoop& loop,
            MetaClient& meta,
            KnownNames& names,
            ChunkClient& chunks,
            Inodes& inodes,
            uint64_t dirty_limit,
            const Advance& advance,
            OnFailure on_failure);

    // For Mount::advance(). True: the kernel must first write its mapped pages back.
    bool step(const InodePtr& inode);

    // Answers when all that has been changed by now is committed; data_only: as fdatasync(2).
    void flush(const InodePtr& inode, StatusDone done) { flush(inode, false, std::move(done)); }
    void flush(const InodePtr& inode, bool data_only, StatusDone done);
    void flush_each(const Inodes::Table& files, const Task& done);
    // Sends a small file with its name, and keeps the lease. True: all its changes are committed,
    // or stand in the name log.
    bool send_ahead(const InodePtr& inode);
    // A new file without changes needs no commit if its creation can still drop the mark.
    void skip_empty_commit(const InodePtr& inode);
    bool is_short_of_space() const;
    bool has_failed_lately() const { return loop_.now() < failed_until_; }
    // The data has changed, without bytes of ours: its time goes with the next commit.
    void touch(Inode& inode);
    // After a change of the buffer or of anything else that is to be written.
    void account(const InodePtr& inode);
    // Nobody will take the changes any more. Programs hear of it when they ask next.
    void give_up(const InodePtr& inode, const Status& why);
    // The lease is lost: cancels the file's writes to chunkds, and keeps their data.
    void suspend(Inode& inode, Reclaim reclaim);
    // Too much is dirty: who wants to change more waits for room first.
    bool full() const {
        return dirty_bytes_ >= dirty_limit_ + borrowable_ || tail_bytes_ >= 2 * dirty_limit_ ||
               meta_.recorder().is_full();
    }
    bool has_room_for(uint32_t user) { return shares_.ask(user, free_bytes(), loop_.now()); }
    void wait_for_room(uint32_t user, Task task);
    // After a write. The journal also keeps bytes that were overwritten here or at the chunkds.
    void bound_journal(const InodePtr& inode);
    void settle_committed(const InodePtr& inode);  // after a commit of a crashed client
    // Changes that wait for no program must not wait for ever, either.
    void flush_late();

    // The chunk of [offset, offset + length), if it was granted to us so far; else null.
    ChunkPtr writable_chunk(const Inode& inode, uint64_t offset, uint64_t length) const;

    uint64_t dirty_bytes() const { return dirty_bytes_; }

private:
    WriteBackFacts facts_of(const Inode& inode) const;
    bool send_pieces(const InodePtr& inode);  // returns as step()
    void send_piece(const InodePtr& inode, const WriteBuffer::Piece& piece);
    void piece_done(const InodePtr& inode, const WriteBuffer::Piece& piece, const Status& status);
    void allocate(const InodePtr& inode);
    void on_allocated(const InodePtr& inode, const MetaAnswer& answer, bool took_spare);

    // early_writes.cc
    void begin_early_writes(const InodePtr& inode, wire::AllocateT* op);
    bool write_early(const InodePtr& inode,
                     const WriteBuffer::Piece& piece);  // false: not possible
    // Returns those that have entered the file. The others are parked.
    EarlyWrites end_early_writes(const InodePtr& inode, const MetaAnswer& answer);
    void finish_early_write(const InodePtr& inode,
                            const ChunkPtr& spare,
                            const EarlyWrites::Answered& write);

    bool goes_in_log(const Inode& inode) const;
    template <typename T>
    uint64_t write_back(const InodePtr& inode, T op, MetaDone done);

    void commit_if_due(const InodePtr& inode);
    void announce_overwrite(const InodePtr& inode);
    void send_commit(const InodePtr& inode, uint64_t covered);
    void send_inline(const InodePtr& inode, uint64_t covered);
    MetaDone committed(const InodePtr& inode, Commit commit);
    void on_committed(const InodePtr& inode, const Commit& commit, const MetaAnswer& answer);
    void end_lease(const InodePtr& inode, bool is_returned);
    void commit_again(const InodePtr& inode, const Commit& commit, const MetaAnswer& answer);
    void take_back(const InodePtr& inode);
    void settle(const InodePtr& inode, uint64_t change);
    void finish_jobs(const InodePtr& inode, uint64_t done);
    uint64_t free_bytes() const { return full() ? 0 : dirty_limit_ + borrowable_ - dirty_bytes_; }
    void wake_room_waiters();
    std::vector<InodePtr> unwritten_files();
    void borrow_from(CacheBudget& cache);
    void record_error(Inode& inode, const Status& status);

    OwnLoop& loop_;
    MetaClient& meta_;
    KnownNames& names_;
    ChunkClient& chunks_;
    Inodes& inodes_;
    const uint64_t dirty_limit_;
    const Advance& advance_;
    const OnFailure on_failure_;
    uint64_t borrowable_ = 0;  // from the read cache
    uint64_t dirty_bytes_ = 0;
    uint64_t tail_bytes_ = 0;  // of all files
    Nanos failed_until_ = 0;
    Errc last_failure_ = Errc::ok;
    std::map<std::pair<InodeId, Errc>, Nanos> failures_logged_;  // in the last minute
    std::set<InodeId> changed_;  // all files with unwritten changes, and some that had any
    WriteShares shares_;
    SparePool spares_;
    PageBatches batches_;
};

}  // namespace lumeofs::client
