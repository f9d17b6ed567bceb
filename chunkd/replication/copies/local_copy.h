// SPDX-License-Identifier: Apache-2.0
// LocalCopy: one chunk as this node holds it: the configuration under which it counts, our role in
// that, and how far the copy goes by the names of its writes.
//
// All of it is as of the last record that was submitted; the disk follows. So whoever promises
// something to others does so in when_durable() or when_synced() (I9), and an epoch goes to the
// disk with the cut that its marks order (I8) [6]. Names rise from record to record, and commits
// are a prefix of them.
// single-thread: the chunkd loop.
#pragma once

#include <functional>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "chunkd/replication/base/context.h"
#include "chunkd/replication/base/restore_hints.h"
#include "chunkd/replication/copies/outbox.h"
#include "chunkd/replication/copies/taken_writes.h"
#include "chunkd/replication/copies/write_plan.h"
#include "common/base/lifetime.h"

namespace lumeofs::replication {

// Why another node should lead, or take our place: our disk, or our copy.
struct OwnTrouble {
    Errc why = Errc::ok;  // io stays; all else is forgotten with the role
    Nanos reported_at = 0;
    Epoch unwritten;  // the newest epoch that our disk could not write down

    // True if that is news: most things are tried many times.
    bool becomes(Errc now) { return std::exchange(why, now) != now; }
    void unless_known(Errc now) { why = why == Errc::ok ? now : why; }
};

// A planted bug, the old behaviour behind several defects: what a disk has is what was written.
bool trusts_its_disk();

class LocalCopy {
public:
    LocalCopy(ReplicaHost& host, ChunkId chunk) : host_(host), chunk_(chunk) {}
    LocalCopy(const LocalCopy&) = delete;
    LocalCopy& operator=(const LocalCopy&) = delete;

    Status load();

    ChunkId chunk() const { return chunk_; }
    const Configuration& config() const { return config_; }
    Role role() const { return role_; }
    bool is_member() const { return role_ != Role::outside && config_.is_member(host_.self()); }
    // By a configuration that our disk cannot write down yet.
    bool is_put_out() const { return role_ == Role::outside && config_.is_member(host_.self()); }
    OwnFacts facts(SessionId session) const;
    std::unique_ptr<wire::ChunkGrantT> grant() const;  // null if we know of no members

    bool may_be_on_missing_disk() const {
        return !has() && !host_.is_new(chunk()) && host_.store().has_missing_disk();
    }
    bool has() const { return has_; }
    bool whole() const { return has_ && complete_; }  // not a joiner's
    // It was whole, but its disk has lost something (store::Doubt::all).
    bool doubtful() const { return doubtful_; }
    // Every write since the chunk's birth was applied here by name.
    bool from_start() const { return from_start_; }
    // Since it was loaded: as new as what others know of (confirmation.h).
    bool confirmed() const { return confirmed_; }
    WriteName applied() const { return applied_; }
    WriteName durable() const { return durable_; }
    WriteName commit_point() const { return commit_point_; }
    const VersionVector& versions() const { return versions_; }
    const RestoreHints& hints() const { return hints_; }
    Voids& voids() { return voids_; }
    bool quiet() const { return unsynced_ == 0 && waiting_.empty() && !is_put_out(); }

    // --- configurations
    void enter(Role role) { role_ = role; }
    void set_joiner(NodeId joiner) {
        config_.joiner = joiner;
        host_.wake(chunk_);
    }
    // Nothing is here that could go by an older one.
    void learn(const Configuration& config) { config_ = config; }
    // With the cut of its marks; `done` when both are durable. Not ok: nothing has changed.
    Status adopt(const Configuration& config, StatusDone done);

    // --- what becomes of the copy
    Status create(bool complete, ChunkId sharing_group = {});
    void confirm() { confirmed_ = true; }
    void lose_end();          // a member knows that it ends before what was committed
    void doubt();             // clients do, and members may not
    Status count_as_whole();  // there is no better one
    // The primary's blocks are about to overwrite it; `done` when that is on the disk.
    Status be_replaced(StatusDone done);
    // The same, and while this is on a bad block at the cut of a new epoch is no obstacle.
    void cut_whole_blocks(bool on);

    // --- writes
    // The record's name, if it has one, is the newest applied from now on. `same_as` is the
    // primary's hint for an empty write; a joiner cannot derive it.
    Status write(store::WriteRecord record,
                 store::Payload payload,
                 StatusDone done = {},
                 std::vector<uint32_t>* bad_blocks = nullptr,
                 std::optional<WriteName> same_as = std::nullopt);
    void commit(const WriteName& name);
    // Metad has heard from a client that this write was answered, so every member has it. True if
    // that decides anything here.
    bool told_committed(const WriteName& name);
    // A repeat of this one is carried out again. Goes to the disk with the next record_blob().
    void add_void(SessionId session, uint64_t write_no);
    Bytes record_blob() const;
    // `task` when all writes up to `name` are on the disk.
    void when_durable(const WriteName& name, StatusDone task);
    // `done` when all records of any kind are.
    void when_synced(StatusDone done);
    void drop(Errc why);  // whoever waits for the disk is answered

    OwnTrouble trouble;
    Nanos last_write_at = 0;  // or when one was last sent
    void prefer_class(StorageClass wanted) { config_.storage_class = wanted; }

private:
    bool gives_up_cut_block(const Configuration& config);
    Status write_config(StatusDone done);
    void synced(const WriteName& name, const Status& status);
    void run_waiting(std::multimap<WriteName, StatusDone>::iterator end, const Status& status);

    ReplicaHost& host_;
    const ChunkId chunk_;
    Configuration config_;
    Role role_ = Role::outside;
    bool has_ = false;
    bool complete_ = false;
    bool doubtful_ = false;
    bool from_start_ = false;
    bool confirmed_ = false;
    bool cut_whole_blocks_ = false;
    Nanos cut_blocked_since_ = 0;  // see gives_up_cut_block(); 0: it is not
    WriteName applied_;
    WriteName durable_;
    WriteName commit_point_;
    VersionVector versions_;
    RestoreHints hints_;
    Voids voids_;
    uint64_t unsynced_ = 0;  // records whose answer from the disk is awaited
    std::multimap<WriteName, StatusDone> waiting_;
    Lifetime lifetime_;
};

}  // namespace lumeofs::replication
