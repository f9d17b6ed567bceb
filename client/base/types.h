// SPDX-License-Identifier: Apache-2.0
// Plain values of the client's interface: what goes into and comes out of Vfs. No FlatBuffers, no
// FUSE, no errno: fuse/ and cli/ translate these at their edge.
// Values; thread-compatible.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/file_time.h"
#include "common/base/ids.h"
#include "common/base/inode_flags.h"
#include "common/base/limits.h"
#include "common/base/lock.h"
#include "common/base/result.h"
#include "common/base/xattr_set.h"
#include "common/env/process_identity.h"

namespace lumeofs {
class FileSystem;
}
namespace lumeofs::auth {
class TokenKeys;
}

namespace lumeofs::client {

// Every callback comes exactly once, on the loop; it may come from inside the call that was given
// it (an answer out of memory), so a caller must be ready for that.
template <typename T>
using Done = std::function<void(Result<T>)>;
using StatusDone = std::function<void(Status)>;

// For an answer that races with a time-out: of all copies of the result only the first call counts.
template <typename F>
auto once(F call) {
    return [call = std::move(call), called = std::make_shared<bool>()](const auto&... values) {
        if (!std::exchange(*called, true)) call(values...);
    };
}

// The fate of an operation: shared by whoever waits for it and those who carry it out.
struct Fate {
    bool gone = false;   // nobody waits any more: what was not begun by then must not be
    bool begun = false;  // a change was sent, or taken over: it may happen, whatever comes
};
using FatePtr = std::shared_ptr<Fate>;  // null: it is nobody's, and always waited for
inline bool is_waited_for(const FatePtr& fate) { return !fate || !fate->gone; }
inline void has_begun(const FatePtr& fate) {
    if (fate) fate->begun = true;
}

// Names a running operation so that it can be interrupted. Chosen by Vfs::new_op(); 0 = cannot be.
using OpId = uint64_t;
// Names a program's request that must not run twice, also for a successor process. 0: none.
using RequestId = uint64_t;
// A file or directory that is open; never 0, never used again.
using HandleId = uint64_t;

// Stands for the pid of all callers of this user that the mount cannot identify, such as those
// outside its PID namespace.
constexpr int32_t unidentified_pid(uint32_t uid) { return ~static_cast<int32_t>(uid & INT32_MAX); }
constexpr bool is_unidentified(int32_t pid) { return pid < 0; }

// The one who answers for a lost change (inode/losses.h): a user in a control group.
struct Author {
    uint64_t group = 0;  // 0: unknown
    uint32_t uid = 0;    // on this host, before any squash

    auto operator<=>(const Author&) const = default;
};

// The callers that a loss fences.
enum class OnLoss : uint8_t { go_on, author, mount };

// On whose behalf. `check`: metad checks permissions too (nobody else has done it: the CLI); a
// mount with default_permissions leaves it false.
struct Caller {
    uint32_t uid = 0;
    uint32_t gid = 0;
    uint32_t umask = 0;
    int32_t pid = 0;                    // of the program, or of its thread
    std::vector<uint32_t> groups = {};  // with `check`, and where setgid may go
    bool check = false;
    OpId op = 0;
    FatePtr fate = {};                                       // set by Vfs
    bool (*has_group)(int32_t pid, uint32_t gid) = nullptr;  // beside `gid`; it is slow
    bool (*lacks_fsetid)(int32_t pid) = nullptr;             // the root of a container may
    bool is_squashed = false;             // his kernel has checked for another one than he is now
    bool recovers = false;                // it saves acknowledged data, which no quota refuses
    std::optional<bool> has_fsetid = {};  // where the kernel says so
    bool keeps_setgid = false;            // the kernel's verdict on a new ACL
    bool has_exact_ids = true;            // with `idmap`, the kernel sends them only for creations
    Author author = {};
    RequestId request = 0;
    // It serves other hosts, whose protocol takes a close or a directory operation as durable.
    bool is_kernel_thread = false;

    bool waits() const { return is_waited_for(fate); }

    bool is_member(uint32_t group) const {
        return gid == group || (has_group && has_group(pid, group));
    }
    bool keeps_set_id() const {
        return has_fsetid ? *has_fsetid : uid == 0 && !(lacks_fsetid && lacks_fsetid(pid));
    }
};

// An inode as stat(2) shows it. Times in nanoseconds since 1970.
struct Attr {
    InodeId ino;
    uint32_t mode = 0;  // type and permission bits, as st_mode
    uint32_t nlink = 0;
    uint32_t uid = 0;
    uint32_t gid = 0;
    uint32_t rdev = 0;
    uint64_t size = 0;
    uint64_t allocated = 0;  // bytes; st_blocks = (allocated + 511) / 512
    FileTime atime;
    FileTime mtime;
    int64_t ctime_ns = 0;
    int64_t btime_ns = 0;
    uint64_t version = 0;  // of the committed state
    uint32_t flags = 0;    // InodeFlags
    uint32_t appends = 0;  // the steps of data_version that changed no existing byte, modulo 2^32
    // For how long the kernel may answer by itself with these attributes, and with the name that
    // was looked up or made; nobody else changes them meanwhile. Nanoseconds, 0 = it must ask.
    Nanos attr_time = 0;
    Nanos name_time = 0;
    uint64_t data_version = 0;  // of the committed contents
    uint64_t reserved_end = 0;  // quotas are charged up to here, if it is beyond the size
    XattrSet xattrs = {};
};

// The changes of a setattr: only the fields that are set. The *_now flags mean the cluster's time.
struct SetAttrs {
    std::optional<uint32_t> mode;  // permission bits
    std::optional<uint32_t> uid;
    std::optional<uint32_t> gid;
    std::optional<uint64_t> size;
    std::optional<FileTime> atime;
    std::optional<FileTime> mtime;
    std::optional<uint32_t> flags;  // those of chattr(1)
    bool atime_now = false;
    bool mtime_now = false;
    bool kill_suid = false;     // clear setuid, and setgid if group execute is set
    bool data_pending = false;  // with a size: opens fail until the size or mtime is set again
    uint32_t blocks_before = 0, blocks_left = 0;  // of the chunk that is cut: set by Vfs
    bool operator==(const SetAttrs&) const = default;
};

// An open file. `direct_io`: the kernel must not cache pages of this handle (O_APPEND takes its
// offset under the lease [30]; O_WRONLY holds no readable pages [24 page locks]). `keep_cache`:
// pages that the kernel has from an earlier open are still right.
struct Opened {
    Attr attr;
    HandleId handle = 0;
    bool direct_io = false;
    bool keep_cache = false;
    // Others write to it past the kernel's pages, here or elsewhere: better not read through them.
    bool written_past = false;
};

// Bytes that were read, in order, mostly without a copy (parts are counted views). Shorter
// than asked for only at the end of the file. Few enough parts for one writev(2), which
// takes 1,024 (IOV_MAX).
struct ReadData {
    static constexpr size_t kPartsMax = 256;
    std::vector<Buffer> parts;
    uint64_t size = 0;  // sum of the parts
    void join();        // makes one part of them
};

// A name in a directory.
struct Location {
    InodeId parent;
    std::string name;
};

struct DirEntry {
    std::string name;
    InodeId ino;
    uint8_t type = 0;          // DT_* (mode >> 12)
    uint64_t cookie = 0;       // continue after this entry with it
    std::optional<Attr> attr;  // readdirplus, where known; "." and ".." never have it
};
struct DirPage {
    std::vector<DirEntry> entries;  // "." and ".." come first, with cookies 1 and 2
    bool at_end = false;            // nothing after these
};

struct StatFs {
    uint64_t total_bytes = 0;
    uint64_t free_bytes = 0;
    uint64_t files = 0;
    uint64_t chunks = 0;
    uint64_t files_max = 0;    // by a quota; 0 = none
    uint64_t trash_bytes = 0;  // purging the trash could free up to this much more
};

// open(2) flags, with the numbers of Linux so that an edge may pass them on as they came. Others
// are ignored. O_EXCL counts in create() only.
struct OpenMode {
    static constexpr uint32_t kAccess = 3;     // 0 read, 1 write, 2 both
    static constexpr uint32_t kExecute = 040;  // the kernel's own open in execve(2)
    static constexpr uint32_t kExclusive = 0200;
    static constexpr uint32_t kTruncate = 01000;
    static constexpr uint32_t kAppend = 02000;
    static constexpr uint32_t kDirect = 040000;
    static constexpr uint32_t kNoAtime = 01000000;
    static constexpr uint32_t kNameless = 020000000;  // of O_TMPFILE
    // The mount's own open, which leaves a late write-back error for a program to get.
    static constexpr uint32_t kInternal = 1U << 30;
    // Also opens a file that has InodeFlags::kDataPending. One such file must not stop a mirror.
    static constexpr uint32_t kAsStored = 1U << 29;
    // copy_file_range into this handle ends at the first byte that it cannot share.
    static constexpr uint32_t kOnlyShares = 1U << 28;
};
// Files opened so are read and written past the kernel's pages; see Opened.
inline bool opens_direct(uint32_t flags) {
    return (flags & (OpenMode::kAppend | OpenMode::kDirect)) != 0 ||
           (flags & OpenMode::kAccess) == 1;
}
// fallocate(2) modes that are supported: 0, keep_size, punch_hole|keep_size,
// zero_range[|keep_size].
inline constexpr uint32_t kFallocateKeepSize = 1;
inline constexpr uint32_t kFallocatePunchHole = 2;
inline constexpr uint32_t kFallocateZeroRange = 16;

enum class Seek : uint8_t { data, hole };

// Whether a write goes to the end of the file: as the file was opened, or as
// fcntl(F_SETFL) has left it since. Pages of a mapping are written back to where they
// belong, also through a file that appends.
enum class Append : uint8_t { as_opened, no, yes };
// The part that is durable before a write is answered: O_DSYNC, O_SYNC.
enum class Sync : uint8_t { none, data, all };
// A program writes past the kernel's pages or through them; or the kernel writes a page back.
enum class Way : uint8_t { past_pages, through_pages, of_page };

struct DataRange {
    uint64_t offset = 0;
    uint64_t length = 0;
    uint64_t end() const { return offset + length; }
};
// The parts of `whole` that are not taken. Those that are taken lie in it, and may overlap.
std::vector<DataRange> all_but(std::vector<DataRange> taken, DataRange whole);

// The kernel is to write back and forget its pages in these ranges; `done` comes on the loop.
using ForgetPages =
    std::function<void(InodeId, std::vector<DataRange>, std::function<void()> done)>;

// Unlike ForgetPages, these leave the pages that a program has mapped, or a read has pinned.
enum class PageAction : uint8_t {
    write_back,  // the dirty pages have arrived as writes when it ends
    evict,       // the clean pages go
};
struct KernelFiles {
    // `done` is told whether the kernel could be asked.
    std::function<void(InodeId, PageAction, std::function<void(bool)> done)> act;
    // Has the thread's process a shared, writable mapping of the file? Unset if it is not known.
    using Found = std::function<void(std::optional<bool>)>;
    std::function<void(int32_t thread, InodeId, Found)> find_mapping;
};

// When a read sets the atime, as mount(8) has it.
enum class Atime : uint8_t { never, relative, strict };

// How the kernel is told to forget what it was lent (kernel_view.h).
struct KernelCaches {
    std::function<void(InodeId)> forget_attr;  // and its ACLs; done when it returns
    // `done` comes on the loop, or never. Unset: this kernel cannot.
    std::function<void(InodeId dir, std::vector<std::string>, std::function<void()> done)>
        expire_names;
};

// The calls that may return before they are durable (client/coherence/early_acks.h).
struct Deferred {
    bool names = false;
    bool close = false;
    bool sole_writer = false;  // every leased directory counts as private
};

// Another mount has removed a directory, or its rename has moved or replaced these.
struct DirectoryNews {
    std::vector<InodeId> directories;
    bool removed = false;
    std::function<void()> followed;  // that mount waits a moment for it
};

// Evidence of whether a thread is still inside a write call (client/ops/append_calls.h).
struct ThreadState {
    std::optional<uint64_t> writes_finished;
    std::optional<bool> may_be_writing;  // it is running, or blocked in a write call
    Nanos processor_time = 0;
};

// The read cache on a local disk (client/cache/disk_cache.h).
struct DiskCacheOptions {
    FileSystem* files = nullptr;  // null: there is no cache. A hung call may outlive the client.
    std::string directory;
    uint64_t bytes = 0;
    // Runs on a worker before each open, and gives the path to use. Unset: `directory` is created.
    std::function<Result<std::string>()> prepare;
};

// ClientOptions is large on purpose: it has a field for each choice of a mount.
struct ClientOptions {
    std::vector<std::string> metads;  // "host:port", all of them; the first good one leads on
    std::string host;                 // for people: shown by `lumeofs sessions`
    std::string mount_path;           // for people
    std::string volume;               // "" = that of the key, or else `default`
    std::string subdir;               // mount this directory as the root; "" or "/" = all
    std::string snapdir = ".snap";    // the name under which each directory has its snapshots
    std::string zone;                 // reads prefer it; "" = that of a chunkd on this host, if any
    std::function<bool(const std::string& address)> is_local;  // unset: no server is
    uint64_t read_ahead_max = uint64_t{16} << 20;
    uint64_t clone_min = uint64_t{4} << 20;  // copy_file_range is quicker to copy fewer bytes
    uint64_t dirty_limit = kClientDirtyBytesMax;
    uint64_t cache_limit = uint64_t{128} << 20;           // read-ahead blocks of all files together
    uint64_t metadata_cache_limit = uint64_t{256} << 20;  // see MetadataBudget
    DiskCacheOptions disk_cache;
    std::function<Deferred()> deferred = [] { return Deferred{}; };
    bool soft = false;  // give up with Errc::timedout after `timeo`
    Nanos timeo = 60 * kSecond;
    // A signal ends a waiting operation (Errc::intr) only when it has waited this long: programs do
    // not expect EINTR of files for every SIGALRM or SIGCHLD, but they must be killable. A change
    // that may happen all the same is waited for: a program that lives would repeat it.
    Nanos interrupt_patience = 2 * kSecond;
    std::function<bool(int32_t pid)> is_dying;  // unset: whoever is signalled dies
    // Is the caller a thread of this process, or of a descendant? Unset: if the numbers are equal.
    std::function<bool(int32_t pid, int32_t process)> belongs_to;
    // Has the caller, or one of his ancestors, a descriptor of the file? Unset: no.
    std::function<bool(int32_t pid, InodeId ino)> has_open;
    // Does he wait for a lock of his process, not of an open file? Unset: yes.
    std::function<bool(int32_t pid)> waits_as_process;
    // Unset: no write call is split.
    std::function<void(int32_t pid, std::function<void(ThreadState)>)> inspect_thread;
    OnLoss on_loss = OnLoss::go_on;
    std::function<void(DirectoryNews)> follow;  // unset: this client is not told
    std::function<std::vector<uint64_t>(size_t most)> directories;  // that the kernel has
    std::function<Atime(bool directory)> atime = [](bool) { return Atime::never; };
    Nanos link_silence = kLinkSilence;  // then the link to a chunkd is closed
    uint64_t cluster_id_high = 0;       // 0,0 = whichever answers
    uint64_t cluster_id_low = 0;
    std::shared_ptr<auth::TokenKeys> keys;  // those of the transport; null: in clear
    bool subdir_is_in_export = false;       // else it is a path from the root of all
    // Called when the client is constructed, because a fork changes the result.
    std::function<ProcessIdentity()> identify = [] { return ProcessIdentity(); };
};

// The client's work at this moment, for people (`lumeofs-fuse` status file, SIGUSR2, the
// simulator).
struct OpStatus {
    OpId op = 0;
    std::string name;  // "write"
    InodeId ino;
    int32_t pid = 0;
    Nanos waited = 0;
    std::string waits_for;  // "the metadata leader (3 metads tried)", "chunkd 5", …
};
// The losses for which one author is fenced.
struct FenceStatus {
    Author author;
    std::vector<InodeId> inodes;  // the first of the files and directories that lost changes
    uint64_t count = 0;           // of them all
    bool stops_removal = false;   // beside renames and links
    bool stops_creation = false;
    bool has_lost_names = false;  // so it does not end with its files
    bool binds_all = false;

    std::string group_text() const;  // "" if the group is not known
    std::string text() const;
};

// ClientStatus is large on purpose: it has a field for each figure of a mount.
struct ClientStatus {
    uint64_t session = 0;         // 0 = none
    uint64_t sessions_lost = 0;   // how often the session, a file or the name log was taken from us
    uint64_t writes_lost = 0;     // write-backs that ended in an error, which the program gets
    uint64_t late_errors = 0;     // errors that calls got for an earlier loss
    uint64_t changes_logged = 0;  // answered, and not durable yet
    uint64_t changes_lost = 0;
    uint64_t locks_lost = 0;          // files whose locks others took during an outage
    uint64_t recovery_pending = 0;    // files that are still to be saved in a recovery directory
    uint64_t recalls_waited_out = 0;  // the kernel did not obey before its time was over
    std::string leader;               // address, "" = not known now
    std::string refusal;              // why the metads do not let it in; "" = they do
    std::string ignores_syncfs;       // why sync(2) does not wait for it; "" = it does
    bool lease_valid = false;
    uint64_t open_inodes = 0;
    uint64_t open_handles = 0;
    uint64_t leases = 0;
    uint64_t dirty_bytes = 0;
    bool has_closed_data = false;  // uncommitted; a removal waits for it (A4)
    uint64_t cached_bytes = 0;
    uint64_t metadata_bytes = 0;          // in the caches of MetadataBudget
    uint64_t metadata_evicted_bytes = 0;  // ever
    uint64_t bytes_shared = 0;            // by copy_file_range, instead of copied
    uint64_t meta_requests = 0;           // sent to metads, ever (retries count)
    uint64_t chunk_requests = 0;          // sent to chunkds, ever
    uint64_t retries = 0;
    uint64_t corrupt_reads = 0;       // replies of a chunkd whose checksum did not match
    std::vector<std::string> inodes;  // those that are in use, in words
    std::vector<FenceStatus> fences;
    std::vector<InodeId> marked;    // the first files whose mark only this mount knows
    std::vector<OpStatus> waiting;  // operations that have waited for more than kSlowRequest

    std::string text() const;
};

}  // namespace lumeofs::client
