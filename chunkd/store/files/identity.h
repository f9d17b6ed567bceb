// SPDX-License-Identifier: Apache-2.0
// Who a data directory belongs to, and which disks a node has.
//
// DIR/identity, text, one "key value" per line: format (kDiskRevision, of all files in DIR), uuid
// (32 hex digits), cluster (32 hex digits), node (decimal, 0 = not yet known), ready (0 until the
// first index is durable, then 1), and last "sum" with the XXH3-64 of the lines before it in 16 hex
// digits. DIR/disks and the node's own record (StoreOptions::record_path) hold "disk UUID DIR" per
// disk of the node, closed by the same kind of sum. Written whole by replace_file().
//
// A directory without identity is new only if it is empty (but for lost+found and our lock) and no
// record says that a disk should be there: a missing disk is not an empty one. The others go on
// without it, and nothing is written where it may be mounted. It is forgotten when its directory is
// no longer configured; if it comes back later it is one of the node's disks again.
// single-thread: the chunkd loop, at start.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "chunkd/store/chunk_store.h"
#include "common/base/result.h"
#include "common/env/file_system.h"
#include "common/env/queued_files.h"

namespace lumeofs::store {

struct Identity {
    std::string dir;
    uint64_t uuid_high = 0;
    uint64_t uuid_low = 0;
    uint64_t cluster_high = 0;
    uint64_t cluster_low = 0;
    NodeId node;
    bool ready = false;
    bool has_families = false;  // kFamilyDiskRevision
    bool is_guessed = false;    // its file is lost, and is written once the index has confirmed it

    std::string uuid_text() const;
    bool has_uuid() const { return uuid_high != 0 || uuid_low != 0; }
};

struct ClaimedDisk {
    Identity identity;
    std::shared_ptr<FileLock> lock;
    Status failure;        // it does not work, but the node has had it
    bool missing = false;  // because it is not mounted
};

// Locks and checks all directories of `options`, initialises those that are new, and brings the
// records of the node's disks up to date. Errors as ChunkStore::open.
Result<std::vector<ClaimedDisk>> claim_disks(FileSystem& fs, const StoreOptions& options);
// The same for one directory beside the disks in use, without the records. May run on a worker.
Result<ClaimedDisk> claim_disk(FileSystem& fs, const StoreOptions& options, const std::string& dir);
std::string disk_record_text(const std::vector<DiskInfo>& disks);  // of DIR/disks
Status write_identity(FileSystem& fs, const Identity& identity);
// Raises the revision before any later write, so that an older release refuses the disk.
void allow_families(QueuedFiles& files, Identity& identity);

}  // namespace lumeofs::store
