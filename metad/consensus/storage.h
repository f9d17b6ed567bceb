// SPDX-License-Identifier: Apache-2.0
// Storage: everything below `data_dir/raft/` of one metad, opened and checked together.
//
//   identity       whose data this is (identity.h); a foreign directory is refused
//   lock           held while the process lives, for all of data_dir (lock_data_dir)
//   hard_state     term and vote (hard_state_store.h)
//   log/           segments (log_format.h)
//   snapshot/      a snapshot that is being received
//   others         what is remembered of the other metads' disks (witness.h)
//   ahead          exists while an operator must choose between this history and the leader's
//   install        an install that was decided and is not finished (snapshot_store.h)
//
// First start: an empty log with an empty membership, on every node. One of them founds the group
// (founding.h); the others learn it from the leader's log. A node without a log belongs to no
// cluster, whatever the identity says: it has promised nothing to anybody.
// single-thread: the loop.
#pragma once

#include <memory>
#include <optional>
#include <string>

#include "common/env/file_system.h"
#include "common/env/loop.h"
#include "metad/consensus/hard_state_store.h"
#include "metad/consensus/identity.h"
#include "metad/consensus/log_store.h"
#include "metad/consensus/replicated_state.h"
#include "metad/consensus/snapshot_store.h"
#include "metad/consensus/witness.h"

namespace lumeofs::consensus {

struct StorageOptions {
    std::string data_dir;
    NodeId node;
    uint64_t segment_bytes = kRaftSegmentBytes;
    Uuid new_node_uuid;       // random, for a first start, or if the disk may have lost something
    uint64_t new_log_id = 0;  // likewise
    uint64_t new_life = 0;    // random, for every start
    SharedLog* shared = nullptr;
    uint32_t group = 0;
};

// Before anything in `data_dir` is opened, the database too. busy: another process has it.
Result<std::unique_ptr<FileLock>> lock_data_dir(FileSystem& fs, const std::string& data_dir);

struct Storage {
    // Requires: the lock. config: foreign directory. corrupt: damage, do not vote.
    static Result<std::unique_ptr<Storage>> open(Loop& loop,
                                                 FileSystem& fs,
                                                 const StorageOptions& options,
                                                 ReplicatedState& state);

    // A message of that cluster has come for that disk: refuses those that are not for this metad.
    // Only messages for this disk bring a metad without a log into a cluster.
    Status check_disk(Uuid of_cluster, Uuid to_disk);
    // Steps 2 to 4 of an install (snapshot_store.h), now or at the start after it was interrupted.
    Status install(const PendingInstall& pending, ReplicatedState& state);
    // The leader lacks an entry that was committed here. Returns the error to stop with.
    Status mark_ahead(LogIndex entry);
    // Errc::config while that mark exists.
    Status check_not_ahead() const;
    // The disk went back: what is on it belongs to another server from now on.
    Status become_another(Uuid node_uuid);
    // Durable before anything of this cluster is written or answered.
    Status join_cluster(Uuid cluster);
    // Without a log: durable before anybody can count on it that this metad founds no other one.
    Status know_cluster(Uuid cluster);

    FileSystem& fs;
    std::string dir;
    std::string how_to_replace;  // for people, if this disk must not vote any more
    Identity identity;
    std::unique_ptr<HardStateStore> hard_state;
    std::unique_ptr<LogStore> log;
    Witness start;  // this disk, when this life of it began
    SnapshotStore snapshots;

private:
    Storage(Loop& loop, FileSystem& file_system, const std::string& raft_dir);
    Status open_all(const StorageOptions& options, ReplicatedState& state);
    Status first_start(const StorageOptions& options, const ReplicatedState& state);
    LogStoreOptions log_options(const StorageOptions& options) const;
    Status check_state(const ReplicatedState& state) const;
    Result<bool> has_entry(LogIndex index, Term term);
};

}  // namespace lumeofs::consensus
