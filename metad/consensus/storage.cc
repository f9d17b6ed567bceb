// SPDX-License-Identifier: Apache-2.0
#include "metad/consensus/storage.h"

#include <fmt/format.h>

#include "common/base/log.h"
#include "common/base/planted_bug.h"
#include "metad/consensus/group.h"

namespace lumeofs::consensus {
namespace {

std::string replacement(const StorageOptions& options) {
    if (options.group == 0)
        return "move data_dir away, start this metad with an empty one, and run: " +
               readmit_command(options.node);
    return fmt::format(
        "stop the metad, run lumeofs-metad-tool set-aside DATA_DIR --group {}, and start it",
        options.group);
}

}  // namespace

Result<std::unique_ptr<FileLock>> lock_data_dir(FileSystem& fs, const std::string& data_dir) {
    LFS_TRY(fs.make_dirs(data_dir + "/raft"));
    Result<std::unique_ptr<FileLock>> lock = fs.lock(data_dir + "/raft/lock");
    if (lock.code() != Errc::busy) return lock;
    return Status(Errc::busy, data_dir + " is in use by another lumeofs-metad (its lock is held)");
}

Storage::Storage(Loop& loop, FileSystem& file_system, const std::string& raft_dir)
    : fs(file_system),
      dir(raft_dir),
      snapshots(loop, file_system, raft_dir + "/snapshot", raft_dir + "/install") {}

Result<std::unique_ptr<Storage>> Storage::open(Loop& loop,
                                               FileSystem& fs,
                                               const StorageOptions& options,
                                               ReplicatedState& state) {
    const std::string dir = options.data_dir + "/raft";
    std::unique_ptr<Storage> storage(new Storage(loop, fs, dir));
    for (const char* sub : {"/log", "/snapshot"}) LFS_TRY(fs.make_dirs(dir + sub));
    LFS_TRY(fs.sync_dir(options.data_dir));
    LFS_TRY(fs.sync_dir(dir));
    LFS_TRY(storage->open_all(options, state));
    storage->start = {storage->identity.node_uuid,
                      storage->identity.life,
                      storage->hard_state->state().term,
                      storage->log->last()};
    return storage;
}

LogStoreOptions Storage::log_options(const StorageOptions& options) const {
    return {dir + "/log", identity.log_id, options.segment_bytes, options.shared, options.group};
}

Status Storage::open_all(const StorageOptions& options, ReplicatedState& state) {
    how_to_replace = replacement(options);
    Result<Identity> found = load_identity(fs, dir + "/identity");
    if (found.code() == Errc::config) return found.status();
    if (!found && found.code() != Errc::noent) {
        return Status(found.code(), fmt::format("{}: {}", found.status().text(), how_to_replace));
    }
    if (found) {
        identity = *found;
        LFS_TRY(check_identity(identity, options.data_dir, options.node));
    }
    if (!identity.ready) return first_start(options, state);
    identity.life = {identity.life.high + 1, options.new_life};
    if (!LogStore::told_synced(fs, log_options(options))) {
        // It may have less than it has promised: as a disk that was put back.
        LFS_LOG(error,
                "{}/log.synced is missing or damaged. The log may be truncated, so this disk can "
                "no longer vote",
                dir);
        identity.node_uuid = options.new_node_uuid;
    }
    LFS_TRY(save_identity(fs, dir + "/identity", identity));
    auto voted = HardStateStore::open(fs, dir + "/hard_state", identity.log_id);
    if (voted.code() == Errc::corrupt) {
        return Status(Errc::corrupt, fmt::format("{}: {}", voted.status().text(), how_to_replace));
    }
    LFS_TRY(voted.status());
    hard_state = std::move(*voted);
    LFS_ASSIGN(log, LogStore::open(fs, log_options(options), hard_state->synced_batch()));
    LFS_ASSIGN(std::optional<PendingInstall> pending, snapshots.open());
    if (pending) LFS_TRY(install(*pending, state));
    if (log->last().value == 0) identity.cluster = {};
    return check_state(state);
}

Status Storage::first_start(const StorageOptions& options, const ReplicatedState& state) {
    const bool began = identity.node == options.node;
    if (!began) {
        // Nothing of ours is here, so nothing of anybody may be: an identity that went missing must
        // not turn an old member into a new one.
        LFS_ASSIGN(std::vector<std::string> segments, fs.list(dir + "/log"));
        LFS_ASSIGN(bool voted, fs.exists(dir + "/hard_state"));
        if (!segments.empty() || voted) {
            return Status(
                Errc::corrupt,
                fmt::format(
                    "{}/identity is missing, but a Raft log exists. Restore the file, or {}",
                    dir,
                    how_to_replace));
        }
    }
    if (state.applied().value != 0) {
        return Status(Errc::corrupt,
                      fmt::format("{} has no Raft log, but the database holds {} applied entries. "
                                  "Use an empty data_dir",
                                  options.data_dir,
                                  state.applied().value));
    }
    identity.node = options.node;
    identity.node_uuid = options.new_node_uuid;
    identity.log_id = options.new_log_id;
    identity.life = {1, options.new_life};
    LFS_TRY(save_identity(fs, dir + "/identity", identity));
    LFS_ASSIGN(hard_state, HardStateStore::create(fs, dir + "/hard_state", identity.log_id));
    LFS_ASSIGN(log, LogStore::create(fs, log_options(options), raft::SnapshotDescriptor()));
    LFS_TRY(snapshots.open());
    identity.ready = true;
    LFS_TRY(save_identity(fs, dir + "/identity", identity));
    LFS_LOG(info, "first start of metad {} in {}", options.node.value, dir);
    return Status();
}

// The database must not be newer than the log [12]. If it ends before the log begins, the log is as
// good as ever: the node votes, and the leader sends it a state (durable_raft.h).
Status Storage::check_state(const ReplicatedState& state) const {
    if (state.applied() > log->last()) {
        return Status(Errc::corrupt,
                      fmt::format("the Raft log is damaged: it ends at entry {}, but entry {} was "
                                  "applied, so committed entries are lost. This disk must not vote "
                                  "any more: {}",
                                  log->last().value,
                                  state.applied().value,
                                  how_to_replace));
    }
    return Status();
}

Result<bool> Storage::has_entry(LogIndex index, Term term) {
    if (index <= log->floor().index || index > log->last()) return false;
    LFS_ASSIGN(const std::vector<raft::Entry> entries, log->load_entries(index, index, 1));
    return !entries.empty() && entries.front().term == term;
}

Status Storage::install(const PendingInstall& pending, ReplicatedState& state) {
    LFS_ASSIGN(bool there, fs.exists(pending.path));
    if (there) {
        LFS_TRY(state.install_snapshot(pending.path));
        if (state.applied() != pending.snapshot.index) {
            return Status(Errc::corrupt,
                          fmt::format("the snapshot of entry {} had the state of entry {}",
                                      pending.snapshot.index.value,
                                      state.applied().value));
        }
    } else if (state.applied() < pending.snapshot.index) {
        return Status(
            Errc::corrupt,
            fmt::format("the snapshot {} that was to be installed is gone", pending.path));
    }
    // Not again if only step 4 is missing: entries may have followed. Nor if the log has the entry:
    // what is behind it may have been acknowledged.
    LFS_ASSIGN(const bool goes_on, has_entry(pending.snapshot.index, pending.snapshot.term));
    if (!goes_on && log->floor().index < pending.snapshot.index) {
        LFS_TRY(log->reset(pending.snapshot));
    }
    return snapshots.end_install();
}

Status Storage::mark_ahead(LogIndex entry) {
    const std::string text =
        fmt::format("entry {} was committed here, but the leader has a different one", entry.value);
    LFS_TRY(replace_file(fs, dir + "/ahead", as_view(text)));
    return Status(Errc::conflict, fmt::format("{}: {}", text, check_not_ahead().text()));
}

Status Storage::check_not_ahead() const {
    LFS_ASSIGN(const bool is_ahead, fs.exists(dir + "/ahead"));
    if (!is_ahead) return Status();
    return Status(
        Errc::config,
        fmt::format(
            "this metad has acknowledged changes that the leader has lost ({}/ahead). To keep "
            "them, see \"A metad is ahead of the leader\" in BACKUP.md. To discard them, {}",
            dir,
            how_to_replace));
}

Status Storage::become_another(Uuid node_uuid) {
    identity.node_uuid = start.disk = node_uuid;
    return save_identity(fs, dir + "/identity", identity);
}

Status Storage::check_disk(Uuid of_cluster, Uuid to_disk) {
    if (to_disk && to_disk != identity.node_uuid && !planted_bug("consensus.wiped_node_votes")) {
        return Status(Errc::fenced,
                      fmt::format("the group has a different disk on record for this metad ({}, "
                                  "this is {}). If that disk is permanently lost, run: {}",
                                  to_disk.to_string(),
                                  identity.node_uuid.to_string(),
                                  readmit_command(identity.node)));
    }
    if (of_cluster && of_cluster == identity.cluster) return Status();
    if (of_cluster && !identity.cluster && to_disk) return join_cluster(of_cluster);
    return Status(Errc::protocol,
                  fmt::format("it belongs to cluster {}, this metad to {}",
                              of_cluster.to_string(),
                              identity.cluster.to_string()));
}

Status Storage::join_cluster(Uuid cluster) {
    LFS_ASSERT(cluster && !identity.cluster);
    identity.cluster = cluster;
    return save_identity(fs, dir + "/identity", identity);
}

Status Storage::know_cluster(Uuid cluster) {
    if (identity.known == cluster) return Status();
    identity.known = cluster;
    return save_identity(fs, dir + "/identity", identity);
}

}  // namespace lumeofs::consensus
