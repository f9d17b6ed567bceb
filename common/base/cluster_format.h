// SPDX-License-Identifier: Apache-2.0
// The features of cluster formats that code asks for (common/base/release.h explains formats).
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
    chunk_families = 2,         // versions of a chunk share blocks on a chunkd
    chunk_relinking = 2,        // after a restore, newer chunks are kept and searched for
    depth_limit = 2,            // directories nest at most kDepthMax deep
    mirror_resync = 2,          // the mirror verbs resync, release, merged and replace
    owner_quotas = 2,           // usage and quotas of users and groups
    partial_leases = 2,         // several sessions write different chunks of a file
    quota_recharge = 2,         // links and moves are charged by the quota that they enter
    recovery_directories = 2,   // they are registered, and exempt from quotas
    snapshot_rollback = 2,      // `lumeofs snapshot rollback`
    snapshot_schedules = 2,     // `lumeofs snapshot schedule`, and its reserved names
    spare_chunks = 2,           // chunks are allocated ahead for new files
    stray_replica_removal = 2,  // replicas that their chunk's row does not name are deleted
    trash_purge_order = 2,      // a mount purges a directory only after its contents
    trash_versions = 2,         // a young file that replaced an older one goes to the trash

    content_replacement = 3,   // a file takes over another's contents, or is marked for a rewrite
    charged_reservations = 3,  // space beyond the end of a file counts towards quotas
    chunk_users = 3,           // an index leads from a chunk to the files that map it
    data_pending = 3,          // files are marked while their data is being written
    data_versions = 3,         // changes of a file's data are counted
    host_identity = 3,         // chunkds on one kernel count as one host
    last_changes = 3,          // an inode records the session that changed it last
    logged_acls = 3,           // a batch can set and remove ACLs
    due_queue = 3,             // chunks that may not match their policy are queued
    orphan_holders = 3,        // the sessions that hold an unlinked file are recorded
    quota_loans = 3,           // directories below a quota are leased, and inodes are lent
    range_digests = 3,         // the metads store a digest of each chunkd's holdings
    recovery_copies = 3,       // files saved in a recovery directory are marked
    storage_classes = 3,       // policies name classes of disks, and a stage for cold data
    trash_keeps_young = 3,     // the trash keeps young files, and purges them first
    user_restore = 3,          // users restore their own files from the trash

    append_counts = 4,    // commits that only append are counted
    change_log = 4,       // changes of names, data and attributes can be recorded
    confirmed_stops = 4,  // a stop has a number, and the clients' confirmations are recorded
    default_quotas = 4,   // users and groups without a limit of their own have a default one
    dormant_holders = 4,  // an unlinked file leaves its quotas while its holders are dormant
    gateway_records = 4,  // S3 gateways are recorded, so that a new leader misses a dead one
    key_copies = 4,       // the generation of the saved copy of the cluster key is recorded
    loss_marks = 4,       // a file that has lost acknowledged data gets no new name
    snapshot_locks = 4,   // a snapshot cannot be removed before its time
    stored_sums = 4,      // the sums of trees know their holes, which count towards no quota
    trash_bypass = 4,     // a recursive removal can skip the trash, and counts what it keeps

    clock_corrections = 5,   // stored times that lie ahead follow a correction of the clock
    incomplete_outputs = 5,  // the mark of a file that has lost data can close it to readers
    marked_copies = 5,       // a copy of a file that has lost data is marked too
    merged_attributes = 5,   // the change log merges repeated changes of a hard link
    next_writes = 5,         // a commit can announce overwrites, or end the writes under a lease
    replaced_names = 5,      // the change log marks a removal whose name is added again at once
    uncommitted_writes = 5,  // a write lease that ends without a commit counts as a change
    whole_rollbacks = 5,     // a rollback creates a name together with its contents
};

constexpr uint32_t first_format_with(Feature feature) { return static_cast<uint32_t>(feature); }

struct ClusterFormat {
    uint64_t number = 0;

    constexpr bool has(Feature feature) const { return number >= first_format_with(feature); }
};

}  // namespace lumeofs
