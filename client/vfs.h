// SPDX-License-Identifier: Apache-2.0
// Vfs: the file system without FUSE. All that a mount does, as asynchronous operations on inodes
// and handles; fuse/ and cli/ are thin skins over it and the simulator drives it as it is.
//
// Promises
// - Each callback comes exactly once, on the loop, possibly from inside the call (answers out of
//   memory). After stop() has answered nothing is called any more.
// - When an operation that changes something has been answered, every other client sees it in every
//   operation that it starts afterwards (F4). Written data may stay here, under the inode's write
//   lease, until fsync, flush, release, a recall or kDirtyAgeMax. So may changes of names, for a
//   moment, under the lease of their directory: see ClientOptions::deferred.
// - Operations wait for as long as the cluster cannot answer, unless `soft` is set or they are
//   interrupted; they can all say what they wait for (status()).
// - When the session was ended by the cluster (this client was away for too long), requests in
//   doubt and dirty data fail with Errc::io, and handles from before answer Errc::io for ever;
//   a new session serves what is opened later [21].
// - Errors are Errc codes with a POSIX number, never internal ones.
//
// Order and concurrency: operations may overlap freely. Of one inode, an operation sees the effect
// of every operation that was answered before it started.
//
// Inodes need no reference: any inode number may be used at any time (Errc::stale or noent if it is
// gone). Only those of views (.snap, .lumeofs) end with a kernel's forgetting. kRootInode is the
// root of the whole tree; a mount of a subdirectory must map its own root to root(), which is known
// once start() has answered.
//
// Typical use:  Vfs vfs(loop, transport, prng, options);  vfs.start(done);  …  vfs.stop(done);
// Destroying it without stop() is a crash of the client: dirty data is lost, callbacks never come.
// Vfs is large on purpose: it has a method for each request of a kernel.
// single-thread: the loop.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "client/base/types.h"
#include "common/base/prng.h"
#include "common/env/request_stats.h"
#include "common/env/transport.h"
#include "common/wire/messages.h"

namespace lumeofs::client {

class Mount;

class Vfs {
public:
    Vfs(Loop& loop, Transport& transport, Prng prng, ClientOptions options);
    ~Vfs();
    Vfs(const Vfs&) = delete;
    Vfs& operator=(const Vfs&) = delete;

    // Finds the leader, opens a session, resolves `subdir`. Waits for the cluster for as long as it
    // takes (with `soft`: Errc::timedout after `timeo`). Errc::noent, notdir: the subdirectory.
    void start(StatusDone done);
    // Clean end: writes back what is dirty, gives everything back, closes the session. The status
    // is the first write-back error, if any. Operations still running are answered Errc::canceled.
    // Gives up after `patience` without progress (what is dirty then is lost, Errc::io).
    void stop(Nanos patience, StatusDone done);

    InodeId root() const;
    // A mount of a snapshot shows programs the original inode numbers, and no other mount does.
    bool is_snapshot_mount() const;
    InodeId shown_number(InodeId ino) const;
    const wire::ExportT* exported() const;  // null: everything
    // Who he is under the export. Metad checks the rights of one who is squashed.
    Caller as_exported(Caller caller) const;
    // A fresh number for Caller::op.
    OpId new_op();
    // The operation's caller was signalled. It is answered Errc::intr as soon as it has waited for
    // interrupt_patience, or not at all if it is quick. A change that was already sent goes on and
    // is carried out (or not) exactly once; nobody waits for it any more if the caller dies.
    // Unknown: no effect.
    void interrupt(OpId op);
    ClientStatus status() const;
    std::vector<OpStatus> waiting() const;  // that part of it alone
    const RequestStats& requests() const;
    Mount& parts() { return *mount_; }  // for the mirror, which knows inodes and chunks by number

    // --- names ------------------------------------------------------------------------------
    // Whoever names inodes that he has not just looked up asks first whether they are still below
    // root(). is_inside() says what is known here; check_inside() asks the leader if need be, and
    // answers Errc::stale for what is outside. A file that is open here counts as inside. So does
    // an inode that is gone: each call has its own answer for that.
    bool is_inside(InodeId ino) const;
    void check_inside(Caller caller, InodeId ino, StatusDone done);
    // From root() on, as the leader has it. Errc::stale outside, Errc::noent if it is gone.
    void path_of(InodeId ino, Done<std::string> done);
    // Name arguments are one component without '/'; Errc::nametoolong beyond kMaxNameBytes.
    // lookup() of "." works for any inode, of ".." for directories: so the kernel comes back to
    // what it has only a handle of (open_by_handle_at, NFS export). They end at root(), and what is
    // not below it is Errc::stale.
    void lookup(Caller caller, InodeId parent, std::string name, Done<Attr> done);
    // `mode` holds permission bits (mknod: the type too); the caller's umask is still to be
    // applied.
    void mkdir(Caller caller, InodeId parent, std::string name, uint32_t mode, Done<Attr> done);
    void mknod(Caller caller,
               InodeId parent,
               std::string name,
               uint32_t mode,
               uint32_t rdev,
               Done<Attr> done);
    void symlink(
        Caller caller, InodeId parent, std::string name, std::string target, Done<Attr> done);
    void readlink(Caller caller, InodeId ino, Done<std::string> done);
    void link(
        Caller caller, InodeId ino, InodeId new_parent, std::string new_name, Done<Attr> done);
    void unlink(Caller caller, InodeId parent, std::string name, StatusDone done);
    void rmdir(Caller caller, InodeId parent, std::string name, StatusDone done);
    void rename(Caller caller,
                InodeId parent,
                std::string name,
                InodeId new_parent,
                std::string new_name,
                uint32_t flags,
                StatusDone done);

    // --- attributes -------------------------------------------------------------------------
    // A handle, where the caller has one, saves look-ups; 0 = none.
    void getattr(Caller caller, InodeId ino, HandleId handle, Done<Attr> done);
    void setattr(
        Caller caller, InodeId ino, HandleId handle, const SetAttrs& attrs, Done<Attr> done);
    void statfs(Caller caller, InodeId ino, Done<StatFs> done);
    // Errc::opnotsupp but for "user.*", "trusted.*", "security.*", "lumeofs.*" and ACLs.
    void setxattr(
        Caller caller, InodeId ino, std::string name, View value, uint32_t flags, StatusDone done);
    void getxattr(Caller caller, InodeId ino, std::string name, Done<Bytes> done);
    // Names, each ended by a NUL.
    void listxattr(Caller caller, InodeId ino, Done<Bytes> done);
    void removexattr(Caller caller, InodeId ino, std::string name, StatusDone done);

    // --- files ------------------------------------------------------------------------------
    // Makes a regular file and opens it, in one request; without kExclusive an existing one is
    // opened. With kNameless the name counts for nothing.
    void create(Caller caller,
                InodeId parent,
                std::string name,
                uint32_t mode,
                uint32_t flags,
                Done<Opened> done);
    void open(Caller caller, InodeId ino, uint32_t flags, Done<Opened> done);
    void read(Caller caller, HandleId handle, uint64_t offset, uint64_t size, Done<ReadData> done);
    // All of `data` or an error. The buffer must not be changed afterwards (large ones are kept and
    // sent as they are). Of one that appends the offset is ignored. Answers the number of bytes.
    void write(Caller caller,
               HandleId handle,
               uint64_t offset,
               Buffer data,
               Done<uint64_t> done,
               Append append = Append::as_opened,
               Sync sync = Sync::none,
               Way way = Way::past_pages);
    // The kernel reads through its pages in spite of Opened::written_past.
    void reads_through_pages(HandleId handle);
    // close(2): everything dirty is written and committed, unless that may be deferred.
    void flush(Caller caller, HandleId handle, StatusDone done);
    // Data on stable storage on every member, size and mtime committed. datasync: without mtime
    // alone. All earlier changes of names, too.
    void fsync(Caller caller, HandleId handle, bool datasync, StatusDone done);
    // All data and names of this mount. It fails once for each user after a loss, and for as long
    // as the caller is fenced (inode/losses.h).
    void sync_all(Caller caller, StatusDone done);
    // The last reference to the handle is gone. Answers at once; what is left to do goes on behind.
    void release(HandleId handle, StatusDone done);
    void fallocate(Caller caller,
                   HandleId handle,
                   uint32_t mode,
                   uint64_t offset,
                   uint64_t length,
                   StatusDone done);
    // Errc::nxio at or beyond the end, as lseek(2).
    void lseek(Caller caller, HandleId handle, uint64_t offset, Seek what, Done<uint64_t> done);
    // Answers the number of bytes copied (less than asked for only at the end of the source).
    void copy_file_range(Caller caller,
                         HandleId from,
                         uint64_t from_offset,
                         HandleId to,
                         uint64_t to_offset,
                         uint64_t length,
                         Done<uint64_t> done);
    // `to` gets the contents of `from`, never a readable part of them. Both must be synced.
    void replace_contents(Caller caller, HandleId from, HandleId to, StatusDone done);

    // --- the kernel's names and attributes (kernel_view.h) -------------------------------------
    void set_kernel_caches(KernelCaches kernel);  // from now on answers have times
    // The kernel is going to miss a change of ours: it has nothing of the inode, for a while.
    void take_from_kernel(InodeId ino, Task done);
    // It was told of the inode once more, or has forgotten so many times (view_numbers.h).
    void kernel_counts(InodeId ino, int64_t more);
    // The memory that the caller needs for the kernel's nodes. The caches make room for it.
    void set_kernel_node_bytes(uint64_t bytes);

    // --- the kernel's pages (pages.h) -------------------------------------------------------
    // Before any request is about pages. `sweep` ends when the kernel has obeyed; `drop` is for
    // the answer to a write, and may give up.
    void set_kernel(ForgetPages sweep, ForgetPages drop);
    void read_pages(Caller caller, HandleId handle, DataRange range, Done<ReadData> done);
    uint64_t size_to_raise(const Attr& attr);

    // --- locks, against the programs of all mounts (locks.h) --------------------------------
    // Type none unlocks. A test answers the lock that is in the way, or one of type none. A wait
    // has no time-out, and ends at once with an interrupt.
    void lock(Caller caller, HandleId handle, Lock lock, LockWish wish, Done<Lock> done);
    // A process closes one descriptor of the handle: flush(), and then its locks of fcntl(2) on the
    // file end.
    void close_descriptor(const Caller& caller, HandleId handle, uint64_t owner, StatusDone done);

    // --- directories ------------------------------------------------------------------------
    void opendir(const Caller& caller, InodeId ino, Done<HandleId> done);
    // Entries after `cookie` (0 = from the start), about `max_bytes` of them counting
    // 24 + name bytes each, but at least one.
    void readdir(
        Caller caller, HandleId handle, uint64_t cookie, uint32_t max_bytes, Done<DirPage> done);
    // The same with attributes, 152 + name bytes each.
    void readdirplus(
        Caller caller, HandleId handle, uint64_t cookie, uint32_t max_bytes, Done<DirPage> done);
    // All earlier changes of names are durable, in any directory [44 what fsync means].
    void fsyncdir(Caller caller, HandleId handle, StatusDone done);
    void releasedir(HandleId handle);

    // --- paths, for the CLI -----------------------------------------------------------------
    // Walks `path` ('/' separated, relative to `from`) by lookups; with `follow` symbolic links are
    // followed, also the last one (40 at most, Errc::loop).
    void resolve_path(Caller caller, InodeId from, std::string path, bool follow, Done<Attr> done);

private:
    std::unique_ptr<Mount> mount_;
};

}  // namespace lumeofs::client
