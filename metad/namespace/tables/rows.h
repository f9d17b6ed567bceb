// SPDX-License-Identifier: Apache-2.0
// The rows of the replicated state as plain values, for those who read the state machine.
//
// Nothing here knows SQL; each struct is one row of the table of the same name.
// Plain values; thread-compatible.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "common/base/file_time.h"
#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/base/policy.h"
#include "common/wire/messages.h"
#include "common/wire/stripe.h"

namespace lumeofs::metad {

inline constexpr uint32_t kMayExecute = 1;
inline constexpr uint32_t kMayWrite = 2;
inline constexpr uint32_t kMayRead = 4;

// State of a session as apply sees it. `none`: never opened, or ended.
enum class SessionState : uint8_t { none = 0, live = 1, fenced = 2 };

// The state's answer about (session, slot, sequence) [21].
enum class SlotCheck {
    fresh,       // not seen: propose it
    repeat,      // applied: the stored reply is the answer
    superseded,  // a later request of the slot was applied: drop it
};

struct SessionRow {
    SessionId id;
    uint64_t client_high = 0;  // the mount's random id, the same in every retry of its OpenSession
    uint64_t client_low = 0;
    std::string host;
    std::string mount;
    SessionState state = SessionState::none;
    uint64_t fence_number = 0;  // of its end or its last lapse, in the list of fences; 0 = none
    // Log index of its first lapse that it may not know of; 0 = none. It has lost what was taken
    // since then (InodeRow::taken).
    uint64_t lapsed = 0;
    uint64_t credential = 0;  // 0: in clear, or a metad's own
};

using Credentials = std::map<uint64_t, wire::CredentialT>;  // by id

struct AuditRow {
    uint64_t number = 0;
    uint64_t index = 0;  // in the log
    Nanos time = 0;
    std::string who, address, what;
    std::string result;  // "": not known
};

// One line of the list that chunkds acknowledge: number = log index of the fence.
struct FenceRow {
    uint64_t number = 0;
    SessionId session;
};

struct NodeRow {
    NodeId id;
    uint8_t role = 0;  // Role of common/env/transport.h
    uint64_t uuid_high = 0;
    uint64_t uuid_low = 0;
    std::string address;
    std::string http_address;
    std::string zone;
    uint8_t state = 0;  // NodeState of cluster.fbs
    Incarnation incarnation;
    uint64_t attempt = 0;  // of the start that got this incarnation
    std::string release;
    std::string disk_logs;  // metad/chunks/state/disk_logs.h
    // Equal for the chunkds of one host. Derived, and set only in the list of all nodes.
    std::string host = {};
};

// A file as it is, or as a snapshot shows it.
struct FileVersion {
    uint64_t snapshot = 0;  // 0: the live tree
    InodeId ino;
    auto operator<=>(const FileVersion&) const = default;
};

// The place of a chunk in a file.
struct Piece {
    InodeId ino = {};
    uint32_t index = 0;
};

// One page of the pieces that map a chunk. Their files may be in the trash.
struct ChunkUsers {
    std::vector<Piece> pieces;
    std::optional<Piece> next;  // the next page begins after this
};

// The stored form of a record, keyed by kind, node and word. The headers in metad/namespace/records
// give the meaning of the columns for each kind.
struct DirectiveRow {
    static constexpr size_t kWordBytesMax = 512;  // in a command

    wire::DirectiveKind kind = {};
    NodeId node = {};
    std::string word = {};
    Nanos since = 0, until = 0;  // cluster time
    uint64_t amount = 0;
};

struct ShrinkMark {
    Epoch epoch;
    uint64_t truncate_to = 0;
    bool operator==(const ShrinkMark&) const = default;
};

// Chunks with fewer marks are left as they are: an ordinary truncate leaves one.
inline constexpr size_t kMarksToTrim = 4;

// The shards of a coded chunk, or those that a job is making of a sealed one.
struct StripeRow : Stripe {
    NodeId joiner;  // shard `moving` is being made there; 0 = none
    uint32_t moving = 0;

    bool is_job() const { return blocks == 0; }  // it counts only while the chunk has `sealed`
};

// A chunk: its configuration and whose data it is.
struct ChunkRow {
    ChunkId id;
    Epoch epoch;
    uint8_t state = 1;              // wire::ChunkState
    std::vector<NodeId> members;    // [0] is the primary; empty only if it is coded
    NodeId joiner;                  // 0 = none
    std::vector<NodeId> absent;     // removed members whose copies were not written off yet [6]
    std::vector<ShrinkMark> marks;  // epochs and offsets both strictly ascending
    uint32_t wanted = 0;            // how many members it should have
    InodeId owner;                  // that may write into it, or did last; others may share it
    uint32_t index = 0;             // in its owner
    uint32_t references = 1;        // map entries that name it, and chunks whose origin it is (I20)
    // By commits: a copy that ends before it has lost some; 0 = it holds no data.
    WriteName reached;
    // The epoch in which it went on from what its copies had left: no commit may name older writes.
    Epoch went_on;
    // Not 0: it stands for bytes [0, origin_to) of that chunk, and holds no client's write yet.
    ChunkId origin;
    uint64_t origin_to = 0;
    uint64_t kept = 0;    // about its length when it was shared: for when its owner has let it go
    uint64_t length = 0;  // bytes of it below its owner's committed size (0: not visible yet)
    InodeId last_owner;   // also if it has let the chunk go
    std::optional<StripeRow> stripe;  // if it is coded
    // The first ancestor of a copy-on-write chunk; else 0. Its replicas salt checksums with it.
    ChunkId family = {};
    StorageClass storage_class = {};  // wanted; only the holders know where their copies are

    ChunkId family_id() const { return family ? family : id; }
    bool is_coded() const { return state == static_cast<uint8_t>(wire::ChunkState::coded); }
    const std::vector<NodeId>& holders() const { return stripe ? stripe->nodes : members; }
    uint64_t bytes_per_holder() const { return stripe ? stripe->part_bytes() : length; }
    // Shards count as so many copies as could stand the same number of losses.
    size_t as_copies(size_t holders) const {
        return stripe ? std::max<size_t>(holders + 1, stripe->k) - stripe->k : holders;
    }
    size_t copies_wanted() const { return stripe ? stripe->m() + 1 : wanted; }
};

// A copy that is left where a member was removed: the node must not serve it, and must be told so.
struct AbsentCopy {
    ChunkId chunk;
    Epoch epoch;  // of the chunk as it is now
};

// A session that may have written beyond the committed size of an inode and has not ended cleanly.
struct GrowerRow {
    InodeId ino;
    SessionId session;
    bool moving_out = false;  // inline data is being moved into chunk 0 [34]
};

// One copy that must go: on `node`, everything of `chunk` at or below `epoch`.
struct GarbageRow {
    NodeId node;
    ChunkId chunk;
    Epoch epoch;
};

// The commands of one leadership. Metads that were put back count terms and entries a second time,
// but they never draw the same id [18].
struct Reign {
    uint64_t id = 0;
    uint64_t last_command = 0;  // its log index
};

struct ClusterRow {
    uint64_t cluster_id_high = 0;
    uint64_t cluster_id_low = 0;
    uint32_t generation = 0;  // stands in new ids and in front of epochs [18]
    uint32_t default_replicas = 0;
    uint32_t min_write_replicas = 0;
};

// Kept up to date by every command; no scan is behind them.
struct Totals {
    uint64_t inodes = 0;
    uint64_t chunks = 0;
    uint64_t bytes = 0;  // sum of the sizes of regular files (modulo 2^64: files may be sparse)
    uint64_t inline_bytes = 0;      // of small files and symlinks, in the database itself
    uint64_t garbage = 0;           // copies still to be removed
    uint64_t under_replicated = 0;  // chunks with fewer members than wanted
    uint64_t sessions = 0;
};

// All that is below a directory, or a change of it. Modulo 2^64.
struct Sums {
    uint64_t files = 0;  // all that is no directory
    uint64_t dirs = 0;
    uint64_t bytes = 0;  // lengths of regular files, with the space reserved beyond them
    uint64_t holes = 0;  // the part of `bytes` that takes no space; 0 before Feature::stored_sums

    uint64_t inodes() const { return files + dirs; }
    uint64_t stored() const { return bytes - holes; }  // before replication
    Sums operator+(const Sums& more) const {
        return {files + more.files, dirs + more.dirs, bytes + more.bytes, holes + more.holes};
    }
    Sums operator-() const { return {-files, -dirs, -bytes, -holes}; }
    bool operator==(const Sums&) const = default;
};

struct Quota {
    static constexpr uint64_t kNoLimit = INT64_MAX;
    uint64_t soft = 0, hard = 0;  // 0: none
    Nanos since = 0;              // the soft limit is passed; 0: it is not

    bool is_set() const { return soft != 0 || hard != 0; }
    uint64_t limit(Nanos grace, Nanos now) const {
        if (since != 0 && now - since >= grace) return soft;
        return hard != 0 ? hard : kNoLimit;
    }
    bool operator==(const Quota&) const = default;
};

// The settings of one inode. They hold for all below it that has none of its own; quotas add up.
// The quota of a user or group is such a row too (owner.h).
struct RuleRow {
    static constexpr Nanos kUsualGrace = 7 * kDay;
    InodeId ino;
    std::optional<Policy> policy = {};
    std::optional<Nanos> trash = {};  // for so long removed names are kept
    Quota bytes = {}, inodes = {};
    std::optional<Nanos> grace = {};  // then a soft limit is a hard one

    bool has_quota() const { return bytes.is_set() || inodes.is_set(); }
    uint64_t limit(const Quota& quota, Nanos now) const {
        return quota.limit(grace.value_or(kUsualGrace), now);
    }
    uint64_t room(const Quota& quota, uint64_t used, Nanos now) const {
        return used < limit(quota, now) ? limit(quota, now) - used : 0;
    }
    bool operator==(const RuleRow&) const = default;
};

// A name that was removed, and can be put back.
struct TrashRow {
    uint64_t entry = 0;  // the cluster's time of the removal, made unique
    Nanos until = 0;
    InodeId ino, parent;
    std::string name;
    FileTime mtime_before, mtime_after;  // of the directory
};

struct SnapshotRow {
    uint64_t id = 0;  // the index of its log entry
    InodeId root;
    std::string name;
    Nanos created = 0;
    Sums sums;
    uint64_t holds = 0;  // bytes of data that the live tree and later snapshots have let go
};

// A name in a directory.
struct Place {
    InodeId parent;
    std::string name;
};

}  // namespace lumeofs::metad
