// SPDX-License-Identifier: Apache-2.0
// Plain values of the chunk store's interface. See chunk_store.h for what is promised about them.
//
// Every change to a chunk is a WriteRecord. Records of one chunk are applied in the order in which
// they are submitted; a record, its data and its metadata become durable together or not at all.
// Immutable values; thread-compatible.
#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <tuple>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/histogram.h"
#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/base/rate.h"
#include "common/base/storage_class.h"
#include "common/env/disk_queue.h"

namespace lumeofs::store {

inline constexpr uint32_t kMaxVersionVectorBytes = 512;
inline constexpr uint32_t kMaxBlobBytes = 1024;
inline constexpr uint32_t kMaxInDoubt = 4096;         // records after the commit point, per chunk
inline constexpr uint32_t kMaxSessionsPerChunk = 64;  // in the dedup table; the oldest goes first
// Numbers remembered from lowest_outstanding on; clients have no more there.
inline constexpr uint32_t kMaxWritesPerSession = 256;

// Acknowledged writes that a copy may lack. Only the chunk's other members can tell. (So they can
// of a last batch of the log that does not verify: a crash tears such a batch before anybody was
// told, but damage looks the same [43]. All before it is here, `applied` is true, and missing
// writes have higher names: they are found out whenever copies meet.)
enum class Doubt : uint8_t {
    none = 0,
    // The disk lost a part of its log that had been synced, or was put back to an earlier state.
    // Neither bytes nor names count: the copy is served, and wins, only after it was compared with
    // another member's, block by block. Kept over restarts until a record says `whole`.
    all = 1,
};

using lumeofs::WriteName;

enum class RecordKind : uint8_t {
    create = 1,        // the chunk comes to be, empty, at record.name.epoch; exist if it is there
    data = 2,          // payload at [offset, offset + length)
    zero = 3,          // [offset, offset + length) reads as zeros; whole blocks become holes
    truncate = 4,      // shrink: `length` = bytes that stay (0 = all goes); takes over shrink_epoch
    set_epoch = 5,     // takes over name.epoch (and shrink_epoch, version vector, blob if given)
    commit_point = 6,  // commit_point becomes durable, nothing else
    // Written by the store itself:
    remove = 7,
    rewrite = 8,  // blocks copied from another member: no name, no doubt
    purge = 9,    // a trash entry's space is given back
};

// Chunks of one family salt their checksums alike, and can share blocks (sharing.h).
struct Lineage {
    ChunkId family;       // the first ancestor; 0 for that chunk itself
    uint64_t branch = 0;  // a hint: chunks of one branch are the most similar
    bool operator==(const Lineage&) const = default;
};

// The stored checksum of a block whose contents are known to be lost.
inline constexpr uint64_t kLostSum = UINT64_MAX - 1;

struct WriteRecord {
    ChunkId chunk;
    RecordKind kind = RecordKind::data;
    // data, zero, truncate: becomes ChunkMeta::applied (and must be above it, else Errc::inval).
    // create, set_epoch: only name.epoch counts and becomes ChunkMeta::epoch.
    // A name with sequence 0 and kind data/zero/truncate is a nameless change: it is neither
    // remembered as applied nor in doubt (used by reconciliation and tests).
    WriteName name;
    // Dedup: remembered per chunk if session is not 0.
    SessionId session;
    uint64_t write_no = 0;
    uint64_t lowest_outstanding = 0;
    uint64_t offset = 0;
    uint64_t length = 0;
    // truncate, set_epoch: the epoch of the mark (row of metad) that this record carries out; kept
    // in ChunkMeta::shrink_epoch. 0 = none.
    Epoch shrink_epoch;
    // The newest write that the sender knows to be committed (every member has it); 0s = nothing
    // new. Made durable with this record, never lowers what is stored.
    WriteName commit_point;
    // Taken over together with the record if set; bounds above.
    std::optional<Bytes> version_vector;
    std::optional<Bytes> blob;
    // set_epoch: the copy is known to be whole: this ends Doubt::all. (create always does.)
    bool whole = false;
    // The chunk's primary has admitted it, and others may have it: it may take half of the reserve.
    bool admitted = false;
    // zero: all blocks of the range get home space, or keep it. A write there needs no more.
    bool reserves = false;
    // data, in whole blocks: this chunk may have the same blocks at the same place. Those that it
    // has are shared instead of written, and Payload::data may be empty if it has all (else
    // Errc::nodata). create: on the disk of this chunk.
    ChunkId origin;
    Lineage lineage = {};             // create; needs cluster format 2
    StorageClass storage_class = {};  // create: preferred, unless there is an origin; not stored
};

// Data of a record and how it was checked. plain[i] = checksum() of those bytes of the payload that
// lie in block offset / kBlockSize + i (the first and the last may be parts of a block).
struct Payload {
    Buffer data;
    std::vector<uint64_t> plain;  // empty: the store computes them
    bool verified = false;        // the caller compared them with the bytes; false: the store does
    bool salted = false;          // with an origin and no data: `plain` holds the stored checksums
    std::vector<uint32_t> lost = {};  // whole blocks only, ascending: these become unreadable
};

// Facts about a chunk; durable with the record that changed them.
struct ChunkMeta {
    ChunkId chunk;
    Epoch epoch;
    WriteName applied;       // last named record applied here
    WriteName commit_point;  // durable; everything up to here is on every member
    uint64_t length = 0;     // highest byte written or reserved + 1, cut by truncate
    Epoch shrink_epoch;      // newest mark carried out
    Bytes version_vector;    // opaque
    Bytes blob;              // opaque, the replication room's own
    Lineage lineage = {};
};

// A named record after the commit point: it may be missing at other members. Its data is what
// read() returns now for its range (a later record may have changed it once more: then that one is
// in the list too, behind it).
struct InDoubt {
    WriteName name;
    RecordKind kind = RecordKind::data;
    SessionId session;
    uint64_t write_no = 0;
    uint64_t lowest_outstanding = 0;
    uint64_t offset = 0;
    uint64_t length = 0;
};

// The writes of one session that the chunk has seen.
struct SessionWrites {
    SessionId session;
    uint64_t lowest_outstanding = 0;  // every number below was answered or will never be used
    std::vector<uint64_t> done;       // numbers >= lowest_outstanding applied here, ascending
};

enum class ReadView : uint8_t {
    newest,     // everything applied
    committed,  // as if no record after the commit point had been applied [41]
};

// An intended use of a chunk: see ChunkStore::prepare().
struct Access {
    enum class Use : uint8_t {
        tables,  // its metadata, and the checksums and extents of the range
        read,
        verify,  // read_from_disk()
        change,  // of the range, without new space
        write,   // data or a reservation; may create the chunk
    };
    ChunkId chunk;
    uint64_t offset = 0;
    uint64_t length = 0;
    Use use = Use::tables;
    IoPriority priority = IoPriority::user;
    ReadView view = ReadView::newest;
    ChunkId origin = {};                   // WriteRecord::origin
    std::span<const uint64_t> plain = {};  // of whole blocks that are to be deduplicated
    uint64_t owner = 0;                    // the key or session whose turn it takes
    bool admitted = false;                 // WriteRecord::admitted
    StorageClass storage_class = {};       // WriteRecord::storage_class
};

struct DiskLoad {
    bool stalled = false;  // a call has not returned for seconds
    bool slow = false;     // it keeps stalling
    bool crowded = false;  // too many reads wait
    bool full = false;     // the stall is a write that waits for space

    bool can_read() const { return !crowded && (!stalled || full); }
};

struct ScrubProgress {
    uint32_t blocks = 0, chunks = 0, bad_blocks = 0;
    bool round_done = false;
};

// Blocks as read: whole blocks that cover the range asked for. Every block's salted checksum
// matched on this very read.
struct BlockData {
    uint64_t first_block = 0;
    Buffer data;                  // count * kBlockSize bytes; the caller slices what was asked for
    std::vector<uint64_t> plain;  // checksum() of each whole block, to travel end to end
    std::vector<bool> hole;       // never written, or zeroed: the bytes are zeros
    std::vector<bool> reserved;   // holes with home space; it may end early
    // No copy of these blocks verifies. The bytes are zeros, and `plain` is what block_checksums()
    // says elsewhere: reading them is an error here, too.
    bool lost = false;
    // For rewrite_blocks(): units that a relative on the disk has, byte for byte, are shared.
    bool deduplicate = false;
    // They replace blocks that failed. A marginal sector can pass the next read, so the chunk does
    // not share its old units again.
    bool replaces_bad = false;
    // Likewise: no data, `plain` holds stored checksums, and all units are shared with this chunk.
    // Errc::nodata if that is not possible.
    ChunkId relative = {};
};

struct Extent {  // of data, in bytes of the chunk, multiples of kBlockSize
    uint64_t offset = 0;
    uint64_t length = 0;
    bool operator==(const Extent&) const = default;
};

enum class DiskState : uint8_t {
    ok = 1,
    failed = 2,   // a sync or a write failed, or it is missing: nothing is read or written any more
    damaged = 3,  // its index cannot be read: taken out
};

struct DiskSpaceInfo {
    uint64_t total_bytes = 0;
    uint64_t free_bytes = 0;         // for new writes: with reclaimable space, without the reserve
    uint64_t reserved_bytes = 0;     // for deletes, truncates, checkpoints and the log
    uint64_t used_bytes = 0;         // home space held by live chunks
    uint64_t unallocated_bytes = 0;  // of free_bytes: not yet taken from the file system
};

struct DiskInfo {
    std::string dir;
    std::string uuid;
    DiskState state = DiskState::ok;
    std::string reason;  // why it is not ok, "" otherwise
    DiskSpaceInfo space;
    uint64_t chunks = 0;
    uint64_t trash = 0;  // removed chunks that keep their space
    uint64_t log = 0;    // number of the newest batch that was synced; 0 if it is not ok
    bool slow = false;
    bool counting = false;     // space.free_bytes does not include all deleted chunks yet
    uint64_t file_system = 0;  // DiskSpace::file_system
    bool missing = false;      // it has failed because it was not mounted at startup
    bool draining = false;
    bool removed = false;         // only its number is left, so that the other disks keep theirs
    Nanos scrubbed_at = 0;        // wall clock at the end of the last complete scrub; 0 = never
    uint64_t scrubbed_bytes = 0;  // since the start
    StorageClass storage_class = {};  // 0: neither set nor detected

    // False for a new directory that is missing because StoreOptions::check_dir has refused it.
    bool has_uuid() const { return uuid.find_first_not_of('0') != uuid.npos; }
};

// The work of a disk in one direction. The time of writes is that of a batch with its sync.
struct DiskIo {
    void count(uint64_t more, Nanos now) {
        bytes += more;
        rate.add(more, now);
    }
    Timings times;
    uint64_t bytes = 0;
    Rate rate;
};

struct ChunkListing {
    ChunkId chunk;
    Epoch epoch;
    WriteName applied;
    uint64_t length = 0;
    uint32_t disk = 0;
    Doubt doubt = Doubt::none;
    Lineage lineage = {};

    // Decides between two copies of a chunk on one node.
    bool is_newer_than(const ChunkListing& other) const {
        return std::tie(other.epoch, other.applied, other.length) <
               std::tie(epoch, applied, length);
    }
};

struct TrashEntry {
    ChunkId chunk;
    uint64_t number = 0;   // tells two lives of one chunk id apart
    Nanos removed_at = 0;  // wall clock
    uint64_t used_bytes = 0;
    uint32_t disk = 0;
};

struct BadBlock {
    ChunkId chunk;
    uint32_t block = 0;
    uint32_t disk = 0;
    bool operator==(const BadBlock&) const = default;
};

struct StoreStats {
    uint64_t writes = 0;        // records made durable
    uint64_t direct_bytes = 0;  // of writes, that went straight home
    uint64_t shared_bytes = 0;  // of clones, that were not written
    uint64_t reads = 0;
    uint64_t read_bytes = 0;
    uint64_t log_bytes = 0;
    uint64_t log_syncs = 0;
    uint64_t home_syncs = 0;
    uint64_t checkpoints = 0;
    uint64_t bad_blocks_seen = 0;
    uint64_t blocking_calls = 0;  // disk calls on the loop, since opening
    uint64_t log_live_bytes = 0;  // now
    uint64_t cached_bytes = 0;    // now: block tables and log images in memory
};

}  // namespace lumeofs::store
