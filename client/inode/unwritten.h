// SPDX-License-Identifier: Apache-2.0
// Unwritten: the write-back of one file, as a state machine. Flusher reports the events, and
// carries out next_step().
//
//   write --> buffer --take_piece--> chunkds --piece_ended--> tail --commit_ended--> committed
//                         |   ^
//                         v   |
//                       allocation          (a piece whose chunk is not granted yet)
//
// A small file has no pieces: its bytes go to the leader with the commit.
//
// Changes are numbered from 1, with or without bytes. The file is dirty until the leader has
// confirmed the last one. At most one commit is under way. The state outlives the lease, because
// pieces may still be in flight when that ends.
//
// The file is an *output* from when a handle that can only write, and does not append, has opened
// it empty, until it is synced, another writer finds data in it, or another mount has changed it.
// So an output has no synced byte. The journal keeps this state together with the write lease.
// Pure; guarded by its inode.
#pragma once

#include <algorithm>
#include <optional>
#include <vector>

#include "client/base/types.h"
#include "client/inode/allocation.h"
#include "client/inode/write_buffer.h"
#include "client/inode/written_chunks.h"

namespace lumeofs::client {

// Somebody waits for all changes up to number `target` to be written and committed.
struct FlushJob {
    uint64_t target = 0;
    bool data_only = false;  // fdatasync: a commit for mtime alone is skipped
    StatusDone done;
};

// The states of a file that was created with InodeFlags::kDataPending.
enum class PendingMark : uint8_t {
    ending,    // the next complete commit clears the mark, if there is one
    in_force,  // no commit was requested yet, so a close may return from memory
    kept,      // data was lost after such a close, or SetAttrs::data_pending was set
};

// The state of the lease, the file and the mount on which a step depends.
struct WriteBackFacts {
    enum class Lease : uint8_t { none, held, returning };

    bool is_halted = false;     // the file is lost, or a commit is returning its lease
    bool leases_count = true;   // those of the session
    Lease lease = Lease::held;  // the write lease
    bool is_exclusive = false;  // an operation needs the lease until it ends

    bool is_small = false;    // its bytes are inline
    bool has_chunks = false;  // granted for growth
    uint64_t move_out_change =
        0;  // that moves the inline bytes to a chunk; 0: no move is under way
    bool move_refused = false;
    bool has_unused_chunks = false;  // of a refused move

    bool may_overwrite = false;  // a commit has announced it (A5)
    bool mtime_committed = false;
    bool size_committed = true;
    bool ends_with_commit = false;  // the lease cannot be returned without one

    bool memory_is_short = false;
    Nanos now = 0;
};

enum class WriteBackStep : uint8_t {
    wait,
    stay_inline,    // give up the move to a chunk
    finish_jobs,    // nothing is left to write
    return_chunks,  // of a refused move
    send_inline,
    announce,     // overwrites (A5)
    send_pieces,  // and then follow next_commit()
};

struct CommitStep {
    enum class Kind : uint8_t { wait, finish_jobs, commit };

    Kind kind = Kind::wait;
    uint64_t covered = 0;  // the chunkds have all changes up to this one

    bool operator==(const CommitStep&) const = default;
};

// Unwritten is large on purpose: each event and each query is a method of a few lines.
class Unwritten {
public:
    using Piece = WriteBuffer::Piece;

    // The memory that counts towards the mount's limit.
    struct Charge {
        uint64_t buffer = 0;
        uint64_t tail = 0;
    };

    // --- decisions
    WriteBackStep next_step(const WriteBackFacts& facts) const;
    CommitStep next_commit(const WriteBackFacts& facts) const;
    uint64_t due(bool returning) const;  // the last change that is awaited; 0: none
    bool is_late(Nanos now) const;       // it is to be written although nobody waits

    // --- events from programs
    void created(bool in_log) { goes_with_names_ = in_log; }
    void mark_pending();  // the creation has set InodeFlags::kDataPending
    void keep_mark() { mark_ = PendingMark::kept; }
    void end_mark() { mark_ = PendingMark::ending; }
    void cancel_mark();  // the creation goes without it. Requires: has_only_mark().
    void write(uint64_t offset, const Buffer& data) { buffer_.write(offset, data); }
    void touch() { buffer_.write(0, {}); }  // a change without bytes
    void was_no_append() { last_overwrite_ = last_change(); }
    void was_in_place() { last_in_place_ = last_change(); }  // it changed committed bytes
    void output_began() { is_output_ = true; }
    void output_ended() { is_output_ = false; }
    void closed_early() { closed_early_ = true; }
    void flush_requested(bool data_only, StatusDone done);

    // --- events of pieces
    std::optional<Piece> take_piece(uint64_t due);
    Piece take_joined(const Piece& base) { return buffer_.take_joined(base); }
    void piece_ended(const Piece& piece, bool is_in_tail, Nanos now);

    // --- events of commits
    void commit_sent(bool cuts);
    void commit_logged(uint64_t covered) { in_log_ = covered; }  // 0: it went past the name log
    void commit_answered() { commit_ = Request::none; }
    void commit_covered(uint64_t covered);
    void commit_ended(uint64_t tail_start, Nanos sent_at);  // it is not repeated
    void chunks_return();                                   // a request like a commit
    void leave_log() { goes_with_names_ = false; }
    std::vector<FlushJob> take_jobs(uint64_t up_to);

    // --- events of failures
    void failed();
    bool take_for_salvage();  // false: its bytes were taken, and nothing was written since
    void changed_since_salvage() { salvaged_ = false; }
    // Everything that is not committed must be written again. Requires: no piece is being sent.
    void requeue(uint64_t tail_start);
    void discard();  // nobody will take the changes any more
    void skip_to(uint64_t change) { buffer_.skip_to(change); }  // a crashed client had made it
    void retarget_jobs();                                       // the changes were made anew

    // After any event. Returns the growth of the charge, which wraps around if it has shrunk.
    Charge recharge(uint64_t buffer_memory, Nanos now);

    // --- state
    uint64_t last_change() const { return buffer_.last_write(); }
    uint64_t committed() const { return committed_; }
    bool dirty() const { return committed_ != last_change(); }
    bool committing() const { return commit_ != Request::none; }
    bool is_awaited() const { return !jobs_.empty(); }
    bool is_all_awaited() const { return is_awaited() && jobs_.back().target == last_change(); }
    bool is_all_in_log() const { return committing() && in_log_ == last_change(); }
    bool goes_with_names() const { return goes_with_names_; }
    bool has_only_appends() const { return last_overwrite_ <= committed_; }
    bool was_closed_early() const { return closed_early_; }
    bool is_output() const { return is_output_; }
    PendingMark mark() const { return mark_; }
    // The mark counts as a change, so that every flush clears it.
    bool has_only_mark() const {
        return mark_ == PendingMark::in_force && last_change() == marked_;
    }
    // Nothing was written after the mark, and nobody waits for its end.
    bool has_ended_only_mark() const {
        return mark_ == PendingMark::ending && marked_ != 0 && last_change() == marked_ &&
               !is_awaited();
    }
    Nanos dirty_since() const { return dirty_since_; }  // 0: it is clean
    Nanos progressed_at() const { return std::max(dirty_since_, progressed_at_); }
    const WriteBuffer& buffer() const { return buffer_; }
    // Pieces that the chunkds have, but beyond the committed size. Oldest first.
    const std::vector<Piece>& tail() const { return tail_; }

    Allocation allocation;
    WrittenChunks chunks;

private:
    enum class Request : uint8_t {
        none,
        commit,
        cut,  // a commit that cuts the file or ends its writes: no piece is sent before its answer
    };

    void trim_tail(uint64_t start);  // forgets the bytes before this offset

    WriteBuffer buffer_;
    std::vector<Piece> tail_;
    uint64_t tail_bytes_ = 0;
    Charge charge_;
    std::vector<FlushJob> jobs_;

    uint64_t committed_ = 0;
    uint64_t last_overwrite_ = 0;
    uint64_t last_in_place_ = 0;
    uint64_t in_log_ = 0;
    uint64_t marked_ = 0;

    Request commit_ = Request::none;
    PendingMark mark_ = PendingMark::ending;
    bool goes_with_names_ = false;  // its write-backs may travel in the name log
    bool closed_early_ = false;     // a close has not waited for these changes
    bool is_output_ = false;
    bool salvaged_ = false;
    Nanos dirty_since_ = 0;
    Nanos progressed_at_ = 0;  // when a chunkd last answered a write
};

}  // namespace lumeofs::client
