// SPDX-License-Identifier: Apache-2.0
// The replicated state machine: namespace, chunk map, sessions and node table on SQLite.
//
// Here: the database as a whole, its transactions, checkpoints, snapshots and checks. Commands
// change it in apply.h. Others read it through state_reads.h. One batch of commands is one
// transaction, with the applied index inside it.
// single-thread: the metad loop.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/base/result.h"
#include "metad/consensus/replicated_state.h"
#include "metad/namespace/changes/change_reads.h"
#include "metad/namespace/placement/due_queue.h"
#include "metad/namespace/reads/state_reads.h"

namespace lumeofs {
class FileSystem;
class Loop;
class SideJob;
class SideWork;
}  // namespace lumeofs

namespace lumeofs::metad {

class Db;
class PageLoader;
class Rehearsal;

struct StateMachineOptions {
    std::string path;             // of the database file; "" = in memory (tests)
    std::string vfs;              // SQLite VFS to use; "" = the system's
    FileSystem* files = nullptr;  // for install_snapshot (rename, remove, sync); not with path ""
    SideWork* side = nullptr;     // for the long part of checkpoints; without, they end in the call
    Loop* loop = nullptr;         // with `files`: for try_read and try_apply; without, they block
    bool check_pages = false;     // read all of the file first: corrupt if a page is damaged
    uint64_t page_cache_bytes = uint64_t{256} << 20;
    // So many commands share a transaction: the pages that they all change are written once. A
    // crash loses it and the Raft log replays it: a checkpoint commits, so the log has it all [12].
    uint64_t commands_per_commit = 256;
    // Frees so many bytes for what the disk refuses; false: there is no more. Thread-safe.
    std::function<bool(uint64_t)> make_room;
    // Called once, at the first error of the database after open(): what the caller then gets, here
    // and from every later call, is void.
    std::function<void(const Status&)> on_failure;
};

class StateMachine final : public ReplicatedState,
                           public FileReads,
                           public TreeReads,
                           public ChunkReads,
                           public DueReads,
                           public ChangeReads,
                           public ClusterReads,
                           public MirrorReads {
public:
    // Opens or makes the database. Errors: config (not ours, of another program version), corrupt
    // (damaged), io.
    static Result<std::unique_ptr<StateMachine>> open(const StateMachineOptions& options);
    ~StateMachine() override;

    // Runs `read` once, without waiting for the disk. False: a page was not in memory, so rows were
    // missing and the results are void. Workers then load the page and call `retry`, unless it is
    // empty. `read` must change nothing but its results, and must not call try_read().
    template <typename Read>
    [[nodiscard]] bool try_read(const Read& read, const std::function<void()>& retry) {
        const bool is_attempt = begin_read();
        read();
        return !is_attempt || end_read(retry);
    }
    // Repeats `read` until it finds all its pages in memory. True: it did so at once. Otherwise
    // `done` follows, unless it is empty. `read` must own what it uses.
    bool preload(const std::function<void()>& read, const std::function<void()>& done);

    // ---- ReplicatedState
    LogIndex applied() const override;
    Result<std::vector<Bytes>> apply(LogIndex first, const std::vector<View>& commands) override;
    Result<std::vector<Bytes>> try_apply(LogIndex first,
                                         const std::vector<View>& commands,
                                         const std::function<void()>& resume) override;
    void checkpoint(CheckpointDone done) override;
    Result<std::unique_ptr<PinnedSnapshot>> pin_snapshot() override;
    // SQLite's WAL grows while a snapshot is pinned. Beyond this size the next checkpoint drops the
    // pins, whose reads then fail with Errc::stale.
    void limit_pinned_wal(uint64_t bytes) { pinned_wal_bytes_max_ = bytes; }
    Status check_snapshot(View start) const override;
    Status install_snapshot(const std::string& path) override;
    Result<Compared> compare(View place) override;
    bool preload_comparison(View place, const std::function<void()>& done) override;
    uint64_t comparison_revision() const override;
    void condemn(const Status& why) override;
    // Bytes of free pages inside the database: what was deleted makes room there, not on the disk.
    uint64_t reusable_bytes();
    // The same at once, whatever is left to copy.
    Result<LogIndex> checkpoint_now();
    // Bytes in SQLite's WAL since the last checkpoint: when to call checkpoint().
    uint64_t bytes_since_checkpoint() const;

    // Among the next `limit` pieces kept for the snapshot: the bytes of SnapshotRow::holds that
    // the chunk's owner also has, live or in a later snapshot.
    struct SharedHolds {
        uint64_t bytes = 0;
        uint32_t pieces = 0;  // that were read
        uint64_t last = 0;    // the next `after`
    };
    SharedHolds shared_holds(uint64_t snapshot, uint64_t after, uint32_t limit);

    // ---- checks
    // Over all rows of all tables in a defined order: equal on all nodes at the same applied index,
    // and independent of how commands were batched. Reads everything.
    Result<uint64_t> digest();
    // A running sum over (index, reply) of every command ever applied, kept in the database: O(1)
    // to ask, and different as soon as two nodes answered one command differently.
    uint64_t history() const;
    uint64_t rows_read() const;  // since the database was opened
    // Everything that must hold between the tables (see invariants.h), and what apply has met since
    // the start that cannot be; one sentence for each break.
    std::vector<std::string> check_invariants();

private:
    // The readers of the main file: shared with the pins, which may outlive a
    // database or this object.
    struct Pins;
    class FilePin;
    class MemoryPin;

    explicit StateMachine(const StateMachineOptions& options);
    Status open_database();
    Status swap_file(const std::string& path);
    bool begin_read();
    bool end_read(const std::function<void()>& retry);
    void begin_write();
    std::vector<Bytes> run_commands(LogIndex first, const std::vector<View>& commands);
    Result<std::vector<Bytes>> finish_batch(std::vector<Bytes> replies);
    void commit();
    bool pinned();
    void copy_more();
    void end_copy();
    void interrupt_copy();
    Tables& tables() const override { return *tables_; }

    StateMachineOptions options_;
    std::unique_ptr<Db> db_;
    std::unique_ptr<Tables> tables_;
    std::unique_ptr<PageLoader> loader_;  // null, like the next, without a loop
    std::unique_ptr<Rehearsal> rehearsal_;
    uint64_t rehearsed_ = 0;  // the last index
    std::function<void()> resume_apply_;
    std::shared_ptr<Pins> pins_;
    uint64_t pinned_wal_bytes_max_ = UINT64_MAX;
    uint64_t uncommitted_ = 0;   // commands applied in the transaction that is open
    uint64_t checkpointed_ = 0;  // applied index in the main file, as far as this object has seen

    std::vector<CheckpointDone> checkpoint_waiters_;
    uint64_t copied_bytes_ = 0;  // of the WAL, for them
    int copies_ = 0;
    std::unique_ptr<SideJob> copying_;  // goes before db_
};

}  // namespace lumeofs::metad
