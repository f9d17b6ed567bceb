// SPDX-License-Identifier: Apache-2.0
// Unwritten: changes of one file that the cluster does not have yet, who waits for them, and what
// is on its way there.
//
// Changes are numbered: buffer.last_write() counts every local one (touch() one without bytes),
// `committed` is the highest that the leader has confirmed, and the file is dirty while they
// differ. Outlives the lease: bytes may still be on their way to a chunkd when it has gone.
// Guarded by its inode.
#pragma once

#include <map>
#include <vector>

#include "client/base/types.h"
#include "client/inode/write_buffer.h"
#include "client/rpc/chunk_client.h"
#include "common/wire/messages.h"

namespace lumeofs::client {

// Somebody waits for all changes up to number `target` to be written and committed.
struct FlushJob {
    uint64_t target = 0;
    bool data_only = false;  // fdatasync: a commit for mtime alone is skipped
    StatusDone done;
};

// A chunk that was written to since a commit named it. Metad must hear of each within kDirtyAgeMax:
// by how far it has got it tells, later, whether its copies are whole.
struct ChunkReach {
    // Later than any write: metad has refused the older ones, and there are none since.
    static constexpr Epoch kNoneCounts{UINT64_MAX};

    bool first = false;  // metad does not know yet that it holds data
    Epoch since;         // of the oldest write that counts
    WriteName reached;
    uint32_t blocks = 0, blocks_told = 0;
};

// Writes to a spare chunk that the leader has not yet given to the file (I33).
struct EarlyWrites {
    struct Answered {
        WriteBuffer::Piece piece;  // still in flight for the buffer
        Result<WriteName> reached;
    };

    ChunkPtr chunk;  // null: there are none
    std::vector<Answered> answered;
};

// Mapped pages that must reach the cluster together (coherence/page_batches.h).
struct PageBatch {
    uint64_t last_page = 0;    // the number of its change
    bool needs_sweep = false;  // the kernel may have further pages of the batch
    bool failed = false;       // nothing more may be written
    bool reading = false;      // the base
    int allocations = 0;
    WriteBuffer::Piece base;  // the chunk's bytes, for the gaps between the pages
    uint64_t base_serial = 0;
};

// The user who opened a file for writing. A recovery copy belongs to that user.
struct Author {
    uint32_t uid = 0;
    uint32_t gid = 0;
    bool may_read = false;
};

// The states of a file that was created with InodeFlags::kDataPending.
enum class PendingMark : uint8_t {
    ending,    // the next complete commit clears the mark, if there is one
    in_force,  // no commit was requested yet, so a close may return from memory
    kept,      // data was lost after such a close, or SetAttrs::data_pending was set
};

// Unwritten is large on purpose: it is the whole write-back state of a file.
struct Unwritten {
    WriteBuffer buffer;
    uint64_t committed = 0;
    uint64_t last_overwrite = 0;  // the last write that was not an append
    uint64_t last_in_place = 0;   // the last write to committed bytes of a chunk
    bool salvaged = false;        // all its bytes were passed on for a recovery copy
    PendingMark mark = PendingMark::ending;
    Nanos dirty_since = 0;
    Nanos progressed_at = 0;                // when a chunkd last answered a write
    uint64_t accounted = 0;                 // of its bytes, in the sum of all files
    std::map<uint64_t, ChunkReach> chunks;  // by id

    std::vector<FlushJob> jobs;
    bool committing = false;
    bool cutting = false;  // that commit cuts the file: nothing may be written before its answer
    bool allocating = false;
    std::vector<WriteBuffer::Piece> parked;  // in flight for the buffer, waiting for a chunk
    EarlyWrites early;
    PageBatch batch;
    uint32_t error_count = 0;  // each handle tells the newest (writer.cc)
    Status error;
    Nanos error_logged_at = 0;
    bool closed_early = false;     // a close has not waited for these changes
    bool goes_with_names = false;  // its write-backs may travel in the name log
    uint64_t in_log = 0;           // the changes up to here stand in it, or did

    // Pieces that the chunkds have, but beyond the committed size. Oldest first.
    std::vector<WriteBuffer::Piece> tail;
    uint64_t tail_bytes = 0;
    uint64_t tail_accounted = 0;

    std::vector<int32_t> writers;  // process IDs since the file was last clean; 0: unknown

    std::optional<Author> author;  // since then; unset if unknown, or if there are several
    void note_writer(int32_t pid, const std::optional<Author>& user);  // before its write
    void trim_tail(uint64_t start);  // forgets the bytes before this offset
    // Everything that is not committed must be written again. Requires: no piece is being sent.
    void requeue(uint64_t tail_start);
    bool dirty() const { return committed != buffer.last_write(); }
    // The mark counts as the first change, so that every flush clears it.
    bool has_only_mark() const { return mark == PendingMark::in_force && buffer.last_write() == 1; }
    void end_mark() {
        if (mark == PendingMark::in_force) mark = PendingMark::ending;
    }
    // A local change without bytes.
    void touch() { buffer.write(0, {}); }
    // Nobody will take the changes any more.
    void discard();
    uint64_t untold_bytes() const;  // that the file will take beyond those that metad counts

    // A chunk was written to.
    void reached(ChunkRef& chunk, const WriteName& name);
    // Metad has heard of these. Writes that came while the commit was under way go with the next.
    void told(const wire::CommitWriteT& commit);
    // Metad has refused a commit, as one of these chunks has gone on without our writes; which one,
    // it does not say. The program is told, once, and later writes count. False: that was not it.
    bool refused(const std::vector<wire::ChunkWritten>& written);
};

}  // namespace lumeofs::client
