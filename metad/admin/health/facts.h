// SPDX-License-Identifier: Apache-2.0
// Facts: all that is known of the cluster at one moment, as plain values. gather.cc fills them, and
// diagnose.h judges them without a clock or a database.
// Plain values; thread-compatible.
#pragma once

#include <map>
#include <set>

#include "common/admin/api.h"
#include "common/wire/messages.h"
#include "metad/admin/health/access_facts.h"
#include "metad/admin/health/change_health.h"
#include "metad/admin/health/daemon_replies.h"
#include "metad/admin/health/export_facts.h"
#include "metad/jobs/snapshots/snapshot_trouble.h"
#include "metad/jobs/volumes/volume_facts.h"
#include "metad/jobs/writer_facts.h"
#include "metad/leader/disk_room.h"

namespace lumeofs::metad {

struct ChunkCount {
    struct OfNode {
        uint64_t held = 0, bytes = 0;  // if it is away, or being decommissioned
        uint64_t last_copies = 0;      // of them: no other member is online
        ChunkId example;               // a last copy, if there is one
        uint64_t needed = 0;           // could not be written without it
    };
    bool whole = true;                     // else: at least so many
    std::map<size_t, uint64_t> by_copies;  // chunks that are short, by their copies online
    uint64_t short_bytes = 0;
    uint64_t on_offline_nodes = 0;  // chunks with a replica or shard on a node that is not online
    uint64_t coded_few = 0;  // of them: below min_write_replicas, but a write needs no shards
    uint64_t coded_short = 0, coded_missing = 0;  // of them: K shards are online, or fewer
    uint64_t coded_last = 0;                      // exactly K shards are online
    // Of those that are short and have a copy online:
    uint64_t awaited = 0;            // wait for a node that is expected back
    uint64_t planned = 0;            // of them: for one in maintenance
    uint64_t coded_planned = 0;      // of those: erasure-coded
    uint64_t repaired_on_write = 0;  // of those: too few replicas, but a write would get another
    uint64_t homeless = 0;           // no further node has room
    std::vector<ChunkId> missing;    // the first without a copy online
    std::map<NodeId, OfNode> nodes;
    // The holders of chunks that are to have only one replica; nothing: they are not known.
    std::optional<std::set<NodeId>> sole_holders;

    uint64_t with_fewer_than(size_t copies) const {
        uint64_t sum = 0;
        for (const auto& [online, chunks] : by_copies) sum += online < copies ? chunks : 0;
        return sum;
    }
    uint64_t all_short() const { return with_fewer_than(SIZE_MAX); }
    OfNode of(NodeId node) const { return nodes.contains(node) ? nodes.at(node) : OfNode(); }
};

// ChunkdFacts is large on purpose: it is a read-only record of what the leader knows of a chunkd.
struct ChunkdFacts {
    NodeId id;
    std::string address, zone, host;
    wire::NodeState state = wire::NodeState::online;
    bool late = false;        // online by its lease, but it may have died
    bool missing = false;     // online by its lease, but it has missed a RollCall
    bool only_sends = false;  // its heartbeats arrive, but the leader cannot connect to it
    bool unchecked = false;   // this leader cannot tell yet whether its replicas count
    bool full = false;
    bool decommissioning = false;
    Nanos maintenance_until = 0;  // wall clock; 0 = nobody has asked for one
    Nanos silent = 0;
    Nanos in_state = 0;    // as far as this leader knows
    Nanos waited_for = 0;  // so much longer; then its chunks are copied elsewhere
    uint64_t total_bytes = 0, free_bytes = 0, used_bytes = 0, chunks = 0;
    std::vector<wire::DiskInfoT> disks;
    std::string refused;
    std::string key_refusal;  // why its logins fail
    std::string duplicate;    // why a second server with this identity was just refused
    std::optional<Progress> migration;

    bool online() const { return state == wire::NodeState::online; }
    bool responds() const { return online() && !missing; }
    // As df counts: what other programs have put on the disk is neither used nor free.
    double used_percent() const { return percent(used_bytes, used_bytes + free_bytes); }
};

struct Daemon {
    std::string name, address;
    bool is_metad = false;
};

// A daemon's account of itself (GET /status).
struct Seen {
    DaemonStatus status;
    Nanos clock_ahead = 0;     // of the leader's, at least
    bool fresh = true;         // it has answered the last round
    bool refuses_key = false;  // of a later generation than it has
    uint32_t unanswered = 0;   // consecutive rounds
};

struct StuckClient {
    SessionId session;
    std::string who, file;
    Nanos since = 0;
};

// With data from after the restored time (review.h).
struct NewerFiles {
    uint64_t count = 0;
    bool whole = true;  // else: at least so many
    std::vector<std::string> first;
};

struct MirrorFacts {
    bool serves = false, is_deposed = false, is_split = false;
    Nanos every = 0;
    Nanos lag = 0;        // the age of the common cut; of the mirror, before the first one
    std::string trouble;  // "": its program runs, and reaches both sites
    Nanos trouble_for = 0;
    uint64_t left_bytes = 0;
    Nanos cut_stall = 0;
};

struct FullQuotas {
    struct One {
        std::string subject;  // a path, "user 1000" or "group 100"
        std::string operand;  // that stands for it in `lumeofs quota set`
        std::string usage;
        bool of_bytes = false;
        bool is_full = false;  // else it had too little room for a recent request
    };
    size_t count = 0;
    std::vector<One> first = {};
};

// A session that has unlinked files open. A file with several holders counts for each.
struct DeletedDataHolder {
    SessionId session;
    std::string name;  // "web1:/mnt", escaped
    uint64_t files = 0, bytes = 0;
    bool is_dormant = false;
    bool has_full_quota = false;  // some of the files count towards one
};

// Facts is large on purpose: it has a field for each thing that can be wrong.
struct Facts {
    uint32_t wanted = 3, least = 2;  // copies
    std::vector<ChunkdFacts> chunkds;
    std::vector<std::pair<NodeId, NodeId>> broken_links;
    std::map<std::string, Seen> seen;  // by the name of the node

    ConsensusStatus group;
    std::map<NodeId, std::string> waiting_metads;  // why they have not started
    DiskRoom leader_disk;
    Nanos clock_lead = 0;  // of cluster time over the leader's wall clock
    bool group_has_room = true;
    uint64_t purged_early = 0;  // files and directories that recently left the trash for space
    bool leaders_fall_silent = false;
    uint64_t generation = 0;
    bool metadata_old = false, adopting = false;

    uint64_t chunks = 0, lost_chunks = 0;
    uint64_t lost_coded_chunks = 0;  // of the lost ones
    uint64_t doubted_chunks = 0;     // a member may lack its copy; the primary is asking
    uint64_t crowded_chunks = 0;     // could be spread over more zones or hosts
    uint64_t exposed_chunks = 0;     // have more shards in one zone than parity shards
    ChunkCount count;
    size_t fewest_by_policy = SIZE_MAX;               // copies, or shards that count as so many
    std::map<std::string_view, uint64_t> to_convert;  // chunks, by what they wait for
    std::vector<std::string> missing_files, lost_files, corrupt_files;
    bool has_corrupt_shards = false;
    NewerFiles newer;
    uint64_t unknown_copies = 0, unknown_bytes = 0;  // that the restored metadata does not know
    Progress repair{"repair"}, rebalance{"rebalance"};
    Progress policy_moves{"policy moves"};
    std::map<std::string, uint64_t> off_class;  // chunks, by the class that has no room for them

    std::vector<VolumeFacts> volumes;
    bool is_own_count_whole = true;  // whatever other volumes add to `count`
    std::string why_not_whole = "the chunks are being counted: try again";

    bool clients_attach = false;
    bool is_stopped = false;          // by `lumeofs cluster stop`; set only in group 0
    std::optional<Nanos> fenced_for;  // no client writes
    std::optional<MirrorFacts> mirror;
    std::vector<SnapshotTrouble> snapshots;
    std::vector<StuckClient> stuck_clients;
    WriterFacts writers;
    ChangeFacts changes;
    std::vector<std::string> recovery_directories;  // that contain files
    FullQuotas full_quotas;
    std::vector<DeletedDataHolder> deleted_data;
    AccessFacts access;
    ExportFacts exports;

    const ChunkdFacts* chunkd(NodeId id) const {
        for (const ChunkdFacts& one : chunkds) {
            if (one.id == id) return &one;
        }
        return nullptr;
    }
    uint64_t of_volumes(std::string_view figure) const {
        uint64_t sum = 0;
        for (const VolumeFacts& one : volumes) sum += one.share[figure].number();
        return sum;
    }
    size_t chunkds_online() const {
        return static_cast<size_t>(std::ranges::count_if(chunkds, &ChunkdFacts::online));
    }
};

}  // namespace lumeofs::metad
