// SPDX-License-Identifier: Apache-2.0
// The features that each cluster format enables (common/base/release.h explains formats).
//
// Code asks `format.has(Feature::marked_copies)` instead of comparing numbers. A new feature gets
// the number of a format that no release has yet; the number of a released one never changes.
// Only metad/namespace, which applies old logs, asks for the features of kOldestFormat and earlier.
// Pure.
#pragma once

#include <cstdint>

namespace lumeofs {

// The value is the first format with the feature, so features cannot be told apart at run time.
enum class Feature : uint32_t {
    restore_review = 1,  // the review of a restore is recorded, and can free unknown replicas

    block_recount = 2,          // st_blocks is recounted after a writer's crash
    chunk_families = 2,         // versions of a chunk share blocks on a chunkd
    chunk_holes = 2,            // chunkds store holes inside a chunk
    chunk_relinking = 2,        // after a restore, newer chunks are kept and searched for
    cluster_settings = 2,       // `lumeofs config set`
    depth_limit = 2,            // directories nest at most kDepthMax deep
    disk_changes = 2,           // disks are added, drained and removed online
    dormant_sessions = 2,       // a silent session can resume and replay its changes
    early_trash_purge = 2,      // the trash is purged when the metads lack space
    incomplete_files = 2,       // files that may lack a missing writer's data are marked
    lost_blocks = 2,            // a replica can record single blocks as lost
    mirror_resync = 2,          // the mirror verbs resync, release, merged and replace
    owner_quotas = 2,           // usage and quotas of users and groups
    partial_leases = 2,         // several sessions write different chunks of a file
    quota_recharge = 2,         // links and moves are charged by the quota that they enter
    recorded_node_lease = 2,    // a leader inherits the lease length of its predecessors
    recovery_directories = 2,   // they are registered, and exempt from quotas
    shared_leases = 2,          // several readers hold a file's lease at once
    snapshot_rollback = 2,      // `lumeofs snapshot rollback`
    snapshot_schedules = 2,     // `lumeofs snapshot schedule`, and its reserved names
    spare_chunks = 2,           // chunks are allocated ahead for new files
    stray_replica_removal = 2,  // replicas that their chunk's row does not name are deleted
    trash_clock = 2,            // trash expiry does not follow a clock step
    trash_purge_order = 2,      // a mount purges a directory only after its contents
    trash_versions = 2,         // a young file that replaced an older one goes to the trash

    content_replacement = 3,    // a file takes over another's contents, or is marked for a rewrite
    charged_reservations = 3,   // space beyond the end of a file counts towards quotas
    chunk_users = 3,            // an index leads from a chunk to the files that map it
    cluster_stop = 3,           // `lumeofs cluster stop`
    data_pending = 3,           // files are marked while their data is being written
    data_versions = 3,          // changes of a file's data are counted
    directory_lease_scope = 3,  // a request without a scope gets no directory lease
    export_table = 3,           // the export rules are replicated
    host_identity = 3,          // chunkds on one kernel count as one host
    key_replacement = 3,        // a session can continue with the key that replaces its own
    last_changes = 3,           // an inode records the session that changed it last
    logged_acls = 3,            // a batch can set and remove ACLs
    lost_pages = 3,             // successive heartbeats name all lost chunks
    retired_metad_keys = 3,     // the key generation that a former metad holds is recorded
    due_queue = 3,              // chunks that may not match their policy are queued
    orphan_holders = 3,         // the sessions that hold an unlinked file are recorded
    quota_loans = 3,            // directories below a quota are leased, and inodes are lent
    range_digests = 3,          // the metads store a digest of each chunkd's holdings
    recovery_copies = 3,        // files saved in a recovery directory are marked
    scoped_keys = 3,            // keys for managers, snapshots, S3, and root without management
    storage_classes = 3,        // policies name classes of disks, and a stage for cold data
    trash_keeps_young = 3,      // the trash keeps young files, and purges them first
    user_restore = 3,           // users restore their own files from the trash
    writer_notes = 3,           // verdicts on dormant sessions and lost changes are recorded

    append_counts = 4,       // commits that only append are counted
    bucket_keys = 4,         // an S3 key opens one bucket, or serves its anonymous readers
    change_log = 4,          // changes of names, data and attributes can be recorded
    confirmed_stops = 4,     // a stop has a number, and the clients' confirmations are recorded
    default_quotas = 4,      // users and groups without a limit of their own have a default one
    dormant_holders = 4,     // an unlinked file leaves its quotas while its holders are dormant
    export_directories = 4,  // an export rule follows its directory and volume through renames
    gateway_records = 4,     // S3 gateways are recorded, so that a new leader misses a dead one
    key_copies = 4,          // the generation of the saved copy of the cluster key is recorded
    loss_marks = 4,          // a file that has lost acknowledged data gets no new name
    snapshot_locks = 4,      // a snapshot cannot be removed before its time
    stored_sums = 4,         // the sums of trees know their holes, which count towards no quota
    trash_bypass = 4,        // a recursive removal can skip the trash, and counts what it keeps

    clock_corrections = 5,   // stored times that lie ahead follow a correction of the clock
    marked_copies = 5,       // a copy of a file that has lost data is marked too
    merged_attributes = 5,   // the change log merges repeated changes of a hard link
    uncommitted_writes = 5,  // a write lease that ends without a commit counts as a change
    whole_rollbacks = 5,     // a rollback creates a name together with its contents
};

constexpr uint32_t first_format_with(Feature feature) { return static_cast<uint32_t>(feature); }

struct ClusterFormat {
    uint64_t number = 0;

    constexpr bool has(Feature feature) const { return number >= first_format_with(feature); }
};

}  // namespace lumeofs
