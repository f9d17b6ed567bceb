// SPDX-License-Identifier: Apache-2.0
// The edge of the client: arguments are checked, operations tracked, handles looked up.
#include "client/vfs.h"

#include <sys/stat.h>

#include <utility>

#include "client/inode/admission.h"
#include "client/mount.h"
#include "common/base/planted_bug.h"
#include "common/wire/footprint.h"
#include "common/wire/id_map.h"

namespace lumeofs::client {
namespace {

Status check_name(const std::string& name) {
    if (name.empty() || name.contains('/') || name.contains('\0')) return Status(Errc::inval);
    return Status(name.size() > kMaxNameBytes ? Errc::nametoolong : Errc::ok);
}

// Answers what cannot be a name.
template <typename Answer>
bool name_fits(const std::string& name, const Answer& done) {
    const Status status = check_name(name);
    if (!status.is_ok()) done(status);
    return status.is_ok();
}

struct Page {
    uint64_t cookie;
    uint32_t max_bytes;
    bool plus;
};
void list(Mount& mount, Caller caller, HandleId handle, Page page, Done<DirPage> done) {
    const HandlePtr dir = mount.handle(handle);
    if (!dir || !dir->is_dir()) return done(Errc::badf);
    const char* name = page.plus ? "readdirplus" : "readdir";
    done = mount.tracker.track<DirPage>(caller, name, dir->ino, std::move(done));
    done = mount.prefetch.listing(dir->ino, std::move(done));
    const Task read = [&mount, caller, dir, page, done = std::move(done)] {
        mount.names.readdir(caller, dir, page.cookie, page.max_bytes, page.plus, done);
    };
    if (page.cookie != 0) return read();
    mount.attributes.was_read(dir->ino);
    mount.changes.before_listing(caller, dir->ino, read);
}

void change_lock(
    Mount& mount, Caller caller, InodeId ino, const Lock& lock, LockWish wish, Done<Lock> done) {
    if (lock.type == LockType::none && wish != LockWish::test) {
        return mount.locks.unlock(ino, lock, [done](const Status& status) {
            status.is_ok() ? done(Lock()) : done(status);
        });
    }
    if (!waits(wish)) done = mount.tracker.track<Lock>(caller, "lock", ino, std::move(done));
    mount.locks.ask(caller, ino, lock, wish, [=, &mount](const Result<Lock>& told) mutable {
        if (!told || wish == LockWish::test) return done(told);
        if (waits(wish)) done = mount.tracker.track<Lock>(caller, "lock", ino, std::move(done));
        has_begun(caller.fate);  // the program has the lock: no signal that it outlives ends this
        mount.pages.when_fresh([=] { done(told); });
    });
}

void sync_file(
    Mount& mount, const Caller& caller, const HandlePtr& file, bool datasync, StatusDone done) {
    mount.writer.fsync(caller, file, datasync, [&mount, caller, file, done](const Status& data) {
        mount.changes.sync(
            caller, file->ino, [=](const Status& names) { done(data.is_ok() ? names : data); });
    });
}

void open_checked(
    Mount& mount, const Caller& caller, InodeId ino, uint32_t flags, Done<Opened> done) {
    const bool may_prefetch = (flags & (OpenMode::kAccess | OpenMode::kDirect)) == 0;
    const bool is_view = ViewNumbers::is_view(ino);
    if (is_view && may_prefetch) mount.prefetch.opened(caller, ino);  // it can serve this open too
    if (is_view) return mount.view_files.open(caller, ino, flags, done);
    auto open = [=, &mount, done = std::move(done)]() mutable {
        mount.files.open(caller, ino, flags, std::move(done));
    };
    const bool writes = (flags & OpenMode::kAccess) != 0;
    writes ? mount.lost_locks.after_late_close(caller.pid, std::move(open)) : open();
    if (may_prefetch) mount.prefetch.opened(caller, ino);
}

wire::MakeT make_of(InodeId parent, std::string name, uint32_t mode) {
    wire::MakeT op;
    op.parent = parent.value;
    op.name = std::move(name);
    op.mode = mode;
    return op;
}

}  // namespace

Vfs::Vfs(Loop& loop, Transport& transport, Prng prng, ClientOptions options)
    : mount_(std::make_unique<Mount>(loop, transport, prng, std::move(options))) {
    mount_->reader.open_disk_cache(loop, prng.fork("cache"));
}

Vfs::~Vfs() = default;

void Vfs::start(StatusDone done) {
    Caller nobody;
    mount_->start(mount_->tracker.track_status(nobody, "start", kRootInode, std::move(done)));
}

void Vfs::stop(Nanos patience, StatusDone done) {
    mount_->stop(patience, [done = std::move(done)](const Status& status) {
        done(to_posix(status, "stop"));
    });
}

InodeId Vfs::root() const { return mount_->names.root(); }
bool Vfs::is_snapshot_mount() const { return mount_->meta().views.is_snapshot_mount(); }
InodeId Vfs::shown_number(InodeId ino) const { return mount_->meta().views.shown(ino); }
OpId Vfs::new_op() { return mount_->tracker.new_op(); }
void Vfs::interrupt(OpId op) {
    mount_->tracker.interrupt(op);
    mount_->locks.interrupt(op);
}
ClientStatus Vfs::status() const { return mount_->status(); }
const RequestStats& Vfs::requests() const { return mount_->tracker.stats(); }
std::vector<OpStatus> Vfs::waiting() const { return mount_->waiting(); }

// --- names

bool Vfs::is_inside(InodeId ino) const { return mount_->names.is_inside(ino); }

void Vfs::check_inside(Caller caller, InodeId ino, StatusDone done) {
    done = mount_->tracker.track_status(caller, "check_inside", ino, std::move(done));
    mount_->names.check_inside(caller, ino, [done = std::move(done)](const Status& status) {
        done(status.code() == Errc::noent ? ok_status() : status);
    });
}

void Vfs::path_of(InodeId ino, Done<std::string> done) {
    mount_->names.path_of({}, ino, [done = std::move(done)](const Result<std::string>& path) {
        if (path.is_ok() && path->empty()) return done(Errc::nametoolong);
        done(path);
    });
}

void Vfs::lookup(Caller caller, InodeId parent, std::string name, Done<Attr> done) {
    if (const auto attr = mount_->names.known(caller, parent, name)) {
        mount_->tracker.count("lookup", parent);
        return done(*attr);
    }
    done = mount_->tracker.track<Attr>(caller, "lookup", parent, std::move(done));
    if (name == "." || name == "..") {
        return mount_->names.lookup_dots(caller, parent, name == "..", std::move(done));
    }
    if (name_fits(name, done)) mount_->names.lookup(caller, parent, name, std::move(done));
}

void Vfs::mkdir(Caller caller, InodeId parent, std::string name, uint32_t mode, Done<Attr> done) {
    done = mount_->tracker.track<Attr>(caller, "mkdir", parent, std::move(done));
    if (!name_fits(name, done)) return;
    const uint32_t type_and_mode = S_IFDIR | (mode & 07777);
    mount_->names.make(caller, make_of(parent, std::move(name), type_and_mode), std::move(done));
}

void Vfs::mknod(Caller caller,
                InodeId parent,
                std::string name,
                uint32_t mode,
                uint32_t rdev,
                Done<Attr> done) {
    done = mount_->tracker.track<Attr>(caller, "mknod", parent, std::move(done));
    if (!name_fits(name, done)) return;
    const uint32_t type_and_mode = (mode & S_IFMT) | (mode & 07777);
    wire::MakeT op = make_of(parent, std::move(name), type_and_mode);
    op.rdev = rdev;
    mount_->names.make(caller, std::move(op), std::move(done));
}

void Vfs::symlink(
    Caller caller, InodeId parent, std::string name, std::string target, Done<Attr> done) {
    done = mount_->tracker.track<Attr>(caller, "symlink", parent, std::move(done));
    if (!name_fits(name, done)) return;
    if (target.size() > kMaxSymlinkBytes) return done(Errc::nametoolong);
    if (target.empty()) return done(Errc::noent);
    wire::MakeT op = make_of(parent, std::move(name), S_IFLNK | 0777);
    op.target = std::move(target);
    mount_->names.make(caller, std::move(op), std::move(done));
}

void Vfs::readlink(Caller caller, InodeId ino, Done<std::string> done) {
    mount_->attributes.was_read(ino);
    mount_->names.readlink(
        caller, ino, mount_->tracker.track<std::string>(caller, "readlink", ino, std::move(done)));
}

void Vfs::link(
    Caller caller, InodeId ino, InodeId new_parent, std::string new_name, Done<Attr> done) {
    done = mount_->tracker.track<Attr>(caller, "link", ino, std::move(done));
    if (!name_fits(new_name, done)) return;
    wire::LinkT op;
    op.ino = ino.value;
    op.new_parent = new_parent.value;
    op.new_name = std::move(new_name);
    mount_->names.link(caller, std::move(op), std::move(done));
}

void Vfs::unlink(Caller caller, InodeId parent, std::string name, StatusDone done) {
    done = mount_->tracker.track_status(caller, "unlink", parent, std::move(done));
    if (!name_fits(name, done)) return;
    wire::UnlinkT op;
    op.parent = parent.value;
    op.name = std::move(name);
    mount_->names.unlink(caller, std::move(op), std::move(done));
}

void Vfs::rmdir(Caller caller, InodeId parent, std::string name, StatusDone done) {
    done = mount_->tracker.track_status(caller, "rmdir", parent, std::move(done));
    if (!name_fits(name, done)) return;
    if (name == ".") return done(Status(Errc::inval));
    if (name == "..") return done(Status(Errc::notempty));
    wire::UnlinkT op;
    op.parent = parent.value;
    op.name = std::move(name);
    op.directory = true;
    mount_->names.unlink(caller, std::move(op), std::move(done));
}

void Vfs::rename(Caller caller,
                 InodeId parent,
                 std::string name,
                 InodeId new_parent,
                 std::string new_name,
                 uint32_t flags,
                 StatusDone done) {
    done = mount_->tracker.track_status(caller, "rename", parent, std::move(done));
    if (!name_fits(name, done) || !name_fits(new_name, done)) return;
    if (!wire::are_rename_flags(flags)) return done(Status(Errc::inval));
    wire::RenameT op;
    op.parent = parent.value;
    op.name = std::move(name);
    op.new_parent = new_parent.value;
    op.new_name = std::move(new_name);
    op.flags = flags;
    mount_->names.rename(caller, std::move(op), std::move(done));
}

// --- exports

const wire::ExportT* Vfs::exported() const { return mount_->exported(); }

Caller Vfs::as_exported(Caller caller) const {
    const wire::IdMap* ids = exported() ? exported()->ids.get() : nullptr;
    if (!ids) return caller;
    if (!wire::is_mapped(*ids, caller.gid)) caller.gid = ids->other_gid();
    if (wire::is_mapped(*ids, caller.uid)) return caller;
    caller.uid = ids->other_uid();
    caller.has_group = nullptr;
    caller.has_fsetid.reset();
    caller.check = caller.is_squashed = true;
    return caller;
}

// --- attributes

void Vfs::getattr(Caller caller, InodeId ino, HandleId handle, Done<Attr> done) {
    if (mount_->kernel().is_gated(ino))
        return mount_->kernel().wait_at_gate(ino,
                                             [=, this] { getattr(caller, ino, handle, done); });
    const HandlePtr file = mount_->handle(handle);
    const bool lost = file && file->is_lost();
    if (const auto attr = lost ? std::nullopt : mount_->attributes.known(caller, ino)) {
        mount_->tracker.count("getattr", ino);
        return done(mount_->attributes.lent(caller, *attr));
    }
    done = mount_->tracker.track<Attr>(caller, "getattr", ino, std::move(done));
    if (lost) return done(file_lost_error());
    mount_->attributes.getattr(caller, ino, std::move(done));
}

void Vfs::setattr(
    Caller caller, InodeId ino, HandleId handle, const SetAttrs& attrs, Done<Attr> done) {
    done = mount_->tracker.track<Attr>(caller, "setattr", ino, std::move(done));
    const HandlePtr file = mount_->handle(handle);
    const auto set = [=, this](const SetAttrs& counted) {
        if (file && file->inode && !admit(*file->inode, done)) return;
        if (Status may = mount_->lost_locks.check(caller.pid); !may.is_ok()) return done(may);
        if (caller.waits()) mount_->attributes.setattr(caller, ino, counted, done);
    };
    mount_->lost_locks.after_late_close(caller.pid, [=, this] {
        mount_->pages.before_setattr(ino, attrs, [=, this] {
            const SetAttrs needed = mount_->attributes.without_same_size(caller, ino, attrs);
            mount_->holes.count_left(caller, ino, needed, set);
        });
    });
}

void Vfs::statfs(Caller caller, InodeId ino, Done<StatFs> done) {
    mount_->attributes.statfs(
        caller, ino, mount_->tracker.track<StatFs>(caller, "statfs", ino, std::move(done)));
}

void Vfs::setxattr(
    Caller caller, InodeId ino, std::string name, View value, uint32_t flags, StatusDone done) {
    done = mount_->tracker.track_status(caller, "setxattr", ino, std::move(done));
    wire::SetXattrT op;
    op.ino = ino.value;
    op.name = std::move(name);
    op.value.assign(value.begin(), value.end());
    op.flags = flags;
    mount_->xattrs.set(caller, op, std::move(done));
}

void Vfs::getxattr(Caller caller, InodeId ino, std::string name, Done<Bytes> done) {
    done = mount_->tracker.track<Bytes>(caller, "getxattr", ino, std::move(done));
    if (name == kDirstatName)
        return mount_->flush_all([=, this] { mount_->xattrs.get(caller, ino, name, done); });
    mount_->xattrs.get(caller, ino, name, std::move(done));
}

void Vfs::listxattr(Caller caller, InodeId ino, Done<Bytes> done) {
    done = mount_->tracker.track<Bytes>(caller, "listxattr", ino, std::move(done));
    mount_->xattrs.list(caller, ino, std::move(done));
}

void Vfs::removexattr(Caller caller, InodeId ino, std::string name, StatusDone done) {
    done = mount_->tracker.track_status(caller, "removexattr", ino, std::move(done));
    wire::RemoveXattrT op;
    op.ino = ino.value;
    op.name = std::move(name);
    mount_->xattrs.remove(caller, op, std::move(done));
}

// --- files

void Vfs::create(Caller caller,
                 InodeId parent,
                 std::string name,
                 uint32_t mode,
                 uint32_t flags,
                 Done<Opened> done) {
    done = mount_->tracker.track<Opened>(
        caller, "create", parent, std::move(done), [this](Opened& opened) {
            mount_->files.release(opened.handle);
        });
    if ((flags & OpenMode::kNameless) == 0 && !name_fits(name, done)) return;
    mount_->files.create(caller, parent, name, mode, flags, std::move(done));
}

void Vfs::open(Caller caller, InodeId ino, uint32_t flags, Done<Opened> done) {
    done =
        mount_->tracker.track<Opened>(caller, "open", ino, std::move(done), [this](Opened& opened) {
            mount_->files.release(opened.handle);
        });
    if (!caller.is_squashed) return open_checked(*mount_, caller, ino, flags, std::move(done));
    mount_->attributes.check_open(caller, ino, flags, [=, this](const Status& allowed) {
        allowed.is_ok() ? open_checked(*mount_, caller, ino, flags, done) : done(allowed);
    });
}

void Vfs::read(
    Caller caller, HandleId handle, uint64_t offset, uint64_t size, Done<ReadData> done) {
    const HandlePtr file = mount_->handle(handle);
    if (!file || file->is_dir() || (file->flags & OpenMode::kAccess) == 1) return done(Errc::badf);
    done = mount_->tracker.track<ReadData>(caller, "read", file->ino, std::move(done));
    if (file->is_view()) return mount_->view_files.read(caller, file, {offset, size}, done);
    if ((file->flags & OpenMode::kNoAtime) == 0) mount_->attributes.was_read(file->ino);
    mount_->reader.read(caller, file, {offset, size}, std::move(done));
}

void Vfs::write(Caller caller,
                HandleId handle,
                uint64_t offset,
                Buffer data,
                Done<uint64_t> done,
                Append append,
                Sync sync,
                Way way) {
    const HandlePtr file = mount_->handle(handle);
    if (!file || file->is_dir() || !file->writer) return done(Errc::badf);
    // The kernel may name a bystander, who only closes or syncs the file.
    if (way == Way::of_page) caller = {.op = caller.op, .author = caller.author};
    const bool opened_so = (file->flags & OpenMode::kAppend) != 0;
    const bool as_opened = append == Append::as_opened || planted_bug("client.append_as_opened");
    // Now, as it may wait for longer than those writes are known; and again when it is taken in.
    if (way == Way::of_page) data = Pages::under_passing(*file->inode, offset, std::move(data));
    const WriteJob job{offset, std::move(data), way, as_opened ? opened_so : append == Append::yes};
    if (job.at_end)
        done = mount_->appends.begin(file->ino, way, {offset, job.data.size()}, std::move(done));
    if (way == Way::through_pages)
        done = mount_->pages.drop_if_refused(file->ino, {offset, job.data.size()}, std::move(done));
    done = mount_->writer.track_pages(file, way, std::move(done));
    done = mount_->tracker.track<uint64_t>(caller, "write", file->ino, std::move(done));
    if (sync != Sync::none) {
        done = [=, this, done = std::move(done)](Result<uint64_t> written) {
            if (!written.is_ok()) return done(std::move(written));
            auto synced = [=](const Status& status) {
                done(status.is_ok() ? written : Result<uint64_t>(status));
            };
            sync_file(*mount_, caller, file, sync == Sync::data, std::move(synced));
        };
    }
    if (!job.at_end) return mount_->writer.submit(caller, file, job, std::move(done));
    mount_->appends.admit(file->inode, caller.pid, way, [=, this, done = std::move(done)] {
        mount_->writer.submit(caller, file, job, done);
    });
}

void Vfs::reads_through_pages(HandleId handle) {
    const HandlePtr file = mount_->handle(handle);
    if (!file || file->is_dir() || file->cached) return;
    file->cached = true;
    if (file->writer) file->inode->opens.writer_became_cached();
}

void Vfs::flush(Caller caller, HandleId handle, StatusDone done) {
    const HandlePtr file = mount_->handle(handle);
    if (!file || file->is_dir()) return done(Status(Errc::badf));
    if (!file->writer) return done(Status());  // nothing was written through it
    done = mount_->tracker.track_status(caller, "flush", file->ino, std::move(done));
    has_begun(caller.fate);  // the descriptor is closed, whatever the answer
    mount_->writer.close(caller, file, std::move(done));
}

void Vfs::fsync(Caller caller, HandleId handle, bool datasync, StatusDone done) {
    const HandlePtr file = mount_->handle(handle);
    if (!file || file->is_dir()) return done(Status(Errc::badf));
    done = mount_->tracker.track_status(caller, "fsync", file->ino, std::move(done));
    has_begun(caller.fate);  // it may be the end of a write through the kernel's pages
    sync_file(*mount_, caller, file, datasync, std::move(done));
}

void Vfs::sync_all(Caller caller, StatusDone done) {
    done = mount_->tracker.track_status(caller, "sync", root(), std::move(done));
    mount_->sync_all(caller, std::move(done));
}

void Vfs::release(HandleId handle, StatusDone done) {
    mount_->files.release(handle);
    done(ok_status());
}

void Vfs::fallocate(Caller caller,
                    HandleId handle,
                    uint32_t mode,
                    uint64_t offset,
                    uint64_t length,
                    StatusDone done) {
    const HandlePtr file = mount_->handle(handle);
    if (!file || file->is_dir() || !file->writer) return done(Status(Errc::badf));
    caller.request = 0;  // it can simply run again
    done = mount_->tracker.track_status(caller, "fallocate", file->ino, std::move(done));
    mount_->lost_locks.after_late_close(caller.pid, [=, this] {
        mount_->space.fallocate(caller, file, mode, {offset, length}, done);
    });
}

void Vfs::lseek(Caller caller, HandleId handle, uint64_t offset, Seek what, Done<uint64_t> done) {
    const HandlePtr file = mount_->handle(handle);
    if (!file || file->is_dir()) return done(Errc::badf);
    done = mount_->tracker.track<uint64_t>(caller, "lseek", file->ino, std::move(done));
    const Task seek = [=, this] { mount_->holes.lseek(caller, file, offset, what, done); };
    file->awaiting_reopen ? file->awaiting_reopen->push_back(seek) : seek();
}

void Vfs::copy_file_range(Caller caller,
                          HandleId from,
                          uint64_t from_offset,
                          HandleId to,
                          uint64_t to_offset,
                          uint64_t length,
                          Done<uint64_t> done) {
    const HandlePtr source = mount_->handle(from);
    const HandlePtr target = mount_->handle(to);
    if (!source || source->is_dir() || !target || !target->writer) return done(Errc::badf);
    const bool overlap = source->ino == target->ino && from_offset < to_offset + length &&
                         to_offset < from_offset + length;
    if (overlap) return done(Errc::inval);
    done = mount_->tracker.track<uint64_t>(caller, "copy_file_range", target->ino, std::move(done));
    caller.request = 0;  // it can simply run again
    CopyJob job{source, from_offset, target, to_offset, length};
    job.only_shares = (target->flags & OpenMode::kOnlyShares) != 0;
    const auto copy = [=, this] { mount_->copier.copy(caller, job, done); };
    mount_->lost_locks.after_late_close(caller.pid, copy);
}

void Vfs::replace_contents(Caller caller, HandleId from, HandleId to, StatusDone done) {
    const HandlePtr source = mount_->handle(from), target = mount_->handle(to);
    if (!source || source->is_dir() || source->is_view() || !target || !target->writer)
        return done(Status(Errc::badf));
    mount_->copier.replace(caller, {source, 0, target}, done);
}

// --- the kernel's names and attributes

void Vfs::set_kernel_caches(KernelCaches kernel) { mount_->kernel().set_kernel(std::move(kernel)); }

void Vfs::kernel_counts(InodeId ino, int64_t more) {
    if (ViewNumbers::is_view(ino)) mount_->count_view(ino, more);
    if (more < 0) mount_->files.kernel_forgot(ino);
}

// Only the kernel can evict these, so they must not starve the caches.
void Vfs::set_kernel_node_bytes(uint64_t bytes) {
    mount_->kernel_nodes.set(std::min(bytes, mount_->kernel_nodes.budget().limit() / 2));
}

void Vfs::take_from_kernel(InodeId ino, Task done) {
    mount_->kernel().hold_back(ino);
    mount_->kernel().take_back(ino, std::move(done));
}

// --- the kernel's pages

void Vfs::set_kernel(ForgetPages sweep, ForgetPages drop) {
    mount_->pages.set_kernel(std::move(sweep), std::move(drop));
}

uint64_t Vfs::size_to_raise(const Attr& attr) { return mount_->pages.size_to_raise(attr); }

void Vfs::read_pages(Caller caller, HandleId handle, DataRange range, Done<ReadData> done) {
    const HandlePtr file = mount_->handle(handle);
    if (!file || file->is_dir()) return done(Errc::badf);
    done = mount_->tracker.track<ReadData>(caller, "read", file->ino, std::move(done));
    if (file->is_view()) return mount_->view_files.read(caller, file, range, done);
    if ((file->flags & OpenMode::kNoAtime) == 0) mount_->attributes.was_read(file->ino);
    const bool is_append_only = (file->inode->shown().flags & InodeFlags::kAppendOnly) != 0;
    if (file->writer && !file->cached && (is_append_only || !file->may_map()))
        return done(Errc::acces);
    const auto fetch = [=, this](Done<ReadData> fetched) {
        mount_->reader.read(caller, file, range, std::move(fetched));
    };
    mount_->pages.read(file, range, caller, fetch, done);
}

// --- locks

void Vfs::lock(Caller caller, HandleId handle, Lock lock, LockWish wish, Done<Lock> done) {
    const HandlePtr file = mount_->handle(handle);
    if (!file || file->is_dir()) return done(Errc::badf);
    if (lock.from > lock.to || lock.to > Lock::kEnd) return done(Errc::inval);
    if (file->is_view()) return done(Lock());  // nothing changes there, so nobody is in the way
    if (!mount_->lost_locks.check(0, handle).is_ok()) return done(Errc::io);
    lock.handle = handle;
    StatusDone go = [=, this](const Status& waited) {
        if (!waited.is_ok()) return done(waited);
        if (lock.type != LockType::none && !admit(*file->inode, done)) return;
        change_lock(*mount_, caller, file->ino, lock, wish, done);
    };
    if (wish == LockWish::test || !mount_->locks.ends_writing(file->ino, lock)) return go(Status());
    go = mount_->tracker.track_status(caller, "unlock", file->ino, go);
    has_begun(caller.fate);
    mount_->pages.write_back(file->inode, [go] { go(Status()); });
}

void Vfs::close_descriptor(const Caller& caller, HandleId handle, uint64_t owner, StatusDone done) {
    const HandlePtr file = mount_->handle(handle);
    if (!file) return done(Status(Errc::badf));
    flush(caller, handle, [=, this](const Status& flushed) {
        mount_->locks.descriptor_closed(file->ino, handle, owner, [=, this] {
            mount_->files.descriptor_closed(*file);
            done(flushed);
        });
    });
}

// --- directories

void Vfs::opendir(const Caller& /*caller*/, InodeId ino, Done<HandleId> done) {
    done(mount_->names.opendir(ino));
}

void Vfs::readdir(
    Caller caller, HandleId handle, uint64_t cookie, uint32_t max_bytes, Done<DirPage> done) {
    list(*mount_, caller, handle, {cookie, max_bytes, false}, std::move(done));
}

void Vfs::readdirplus(
    Caller caller, HandleId handle, uint64_t cookie, uint32_t max_bytes, Done<DirPage> done) {
    list(*mount_, caller, handle, {cookie, max_bytes, true}, std::move(done));
}

void Vfs::fsyncdir(Caller caller, HandleId handle, StatusDone done) {
    const HandlePtr dir = mount_->handle(handle);
    if (!dir || !dir->is_dir()) return done(Status(Errc::badf));
    done = mount_->tracker.track_status(caller, "fsyncdir", dir->ino, std::move(done));
    // The lost operations of a fenced caller may concern any directory.
    mount_->changes.sync(caller, dir->ino, [=, this](const Status& status) {
        done(status.is_ok() ? mount_->losses().admit(caller, Losses::Act::create) : status);
    });
}

void Vfs::releasedir(HandleId handle) { mount_->names.releasedir(handle); }

void Vfs::resolve_path(
    Caller caller, InodeId from, std::string path, bool follow, Done<Attr> done) {
    done = mount_->tracker.track<Attr>(caller, "resolve", from, std::move(done));
    mount_->names.resolve(caller, from, std::move(path), follow, 0, std::move(done));
}

}  // namespace lumeofs::client
