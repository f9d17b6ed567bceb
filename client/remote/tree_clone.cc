// SPDX-License-Identifier: Apache-2.0
// The clone of a tree where no leader job can make it, such as between storage policies.
// A snapshot is copied into a hidden directory, which is renamed at last.
// Both are called .clone-NUMBER meanwhile, and stay if the program is killed.
#include <sys/stat.h>

#include <cstdio>
#include <map>

#include "client/remote/data_clone.h"
#include "client/remote/inside.h"
#include "common/base/inode_flags.h"

namespace lumeofs::client {

class RemoteFs::TreeClone {
public:
    explicit TreeClone(RemoteFs& fs) : fs_(fs), in_(*fs.inside_) {}

    // `method` of Vfs; its callback is left out.
    template <typename Answer, typename Method, typename... Args>
    Answer call(Method method, Args... args) {
        return await<Answer>(
            in_.loop, [&](auto done) { std::invoke(method, *in_.vfs, root_, args..., done); });
    }
    Status copy(const Attr& from, InodeId dir, const std::string& name);
    Status mark_copies();  // last, because a marked file gets no further name
    Status remove(InodeId dir, const std::string& name);

    Status check_interrupt() const { return in_.check_interrupt(); }

    uint64_t bytes = 0, incomplete = 0;

private:
    Result<Attr> make_like(const Attr& from, InodeId dir, const std::string& name);
    Status copy_data(InodeId from, const Opened& to);
    Status copy_attributes(const Attr& from, InodeId to);
    Status drop_inherited_acls(InodeId top);

    RemoteFs& fs_;
    Inside& in_;
    const Caller root_;
    bool at_top_ = true;
    std::map<InodeId, InodeId> linked_;  // files with several names, and their clones
    std::vector<InodeId> to_mark_;       // clones of files that have lost data
};

namespace {

void set_loss_mark(Vfs& vfs, const Caller& caller, const Attr& file, const StatusDone& done) {
    wire::SetAttrT op;
    op.ino = file.ino.value;
    op.lost_at_version = file.version;
    vfs.parts().changes.carry_out(
        caller, op, [done](const MetaAnswer& answer) { done(answer.status); });
}

}  // namespace

Status RemoteFs::TreeClone::mark_copies() {
    for (const InodeId ino : to_mark_) {
        LFS_ASSIGN(const Attr copy, call<Result<Attr>>(&Vfs::getattr, ino, HandleId{}));
        LFS_TRY(call<Status>(&set_loss_mark, copy));
    }
    return Status();
}

Status RemoteFs::TreeClone::copy_data(InodeId from, const Opened& to) {
    LFS_ASSIGN(const Opened source, call<Result<Opened>>(&Vfs::open, from, OpenMode::kAsStored));
    const Result<uint64_t> size = DataClone(*this, source.handle, to).run(source.attr);
    fs_.close(source.handle);
    bytes += source.attr.size;
    return size.status();
}

Result<Attr> RemoteFs::TreeClone::make_like(const Attr& from,
                                            InodeId dir,
                                            const std::string& name) {
    if (S_ISDIR(from.mode)) return call<Result<Attr>>(&Vfs::mkdir, dir, name, 0700u);
    if (S_ISLNK(from.mode)) {
        LFS_ASSIGN(const auto target, call<Result<std::string>>(&Vfs::readlink, from.ino));
        return call<Result<Attr>>(&Vfs::symlink, dir, name, target);
    }
    if (!S_ISREG(from.mode))
        return call<Result<Attr>>(&Vfs::mknod, dir, name, from.mode, from.rdev);
    LFS_ASSIGN(const Opened made,
               call<Result<Opened>>(&Vfs::create, dir, name, 0600u, 1 | OpenMode::kExclusive));
    Status copied = copy_data(from.ino, made);
    if (copied.is_ok()) copied = call<Status>(&Vfs::flush, made.handle);
    fs_.close(made.handle);
    LFS_TRY(copied);
    return made.attr;
}

// A new owner takes set-id bits and capabilities away, so he comes first.
Status RemoteFs::TreeClone::copy_attributes(const Attr& from, InodeId to) {
    SetAttrs owner, rest;
    owner.uid = from.uid;
    owner.gid = from.gid;
    if (!S_ISLNK(from.mode)) rest.mode = from.mode;
    rest.atime = from.atime;
    rest.mtime = from.mtime;
    if ((from.flags & InodeFlags::kDataPending) != 0) {
        rest.size = from.size;
        rest.data_pending = true;
    }
    if ((from.flags & InodeFlags::kLostData) != 0) {
        owner.mtime_now = true;  // ends the mark that shared chunks have brought along
        to_mark_.push_back(to);
    }
    if ((from.flags & (InodeFlags::kDataPending | InodeFlags::kLostData)) != 0) ++incomplete;
    LFS_TRY(call<Result<Attr>>(&Vfs::setattr, to, HandleId{}, owner).status());
    LFS_ASSIGN(const Bytes names, call<Result<Bytes>>(&Vfs::listxattr, from.ino));
    for (size_t at = 0; at < names.size();) {
        const std::string name = reinterpret_cast<const char*>(&names[at]);
        LFS_ASSIGN(const Bytes value, call<Result<Bytes>>(&Vfs::getxattr, from.ino, name));
        LFS_TRY(call<Status>(&Vfs::setxattr, to, name, View(value), 0u));
        at += name.size() + 1;
    }
    return call<Result<Attr>>(&Vfs::setattr, to, HandleId{}, rest).status();
}

// Attributes are copied from the bottom up, so nothing further down inherits any.
Status RemoteFs::TreeClone::drop_inherited_acls(InodeId top) {
    for (std::string_view name : {kDefaultAclName, kAclName}) {
        const Status removed = call<Status>(&Vfs::removexattr, top, std::string(name));
        if (removed.code() != Errc::nodata) LFS_TRY(removed);
    }
    return Status();
}

Status RemoteFs::TreeClone::copy(const Attr& from, InodeId dir, const std::string& name) {
    LFS_TRY(check_interrupt());
    if (const auto first = linked_.find(from.ino); first != linked_.end())
        return call<Result<Attr>>(&Vfs::link, first->second, dir, name).status();
    LFS_ASSIGN(const Attr made, make_like(from, dir, name));
    if (S_ISDIR(from.mode)) {
        if (std::exchange(at_top_, false)) LFS_TRY(drop_inherited_acls(made.ino));
        LFS_ASSIGN(const std::vector<DirEntry> entries, fs_.list(from.ino));
        for (const DirEntry& entry : entries) {
            LFS_ASSIGN(
                const Attr child,
                entry.attr ? *entry.attr : call<Result<Attr>>(&Vfs::lookup, from.ino, entry.name));
            if (Status one = copy(child, made.ino, entry.name); !one.is_ok())
                return one.with_context(entry.name);
        }
    } else if (from.nlink > 1) {
        linked_[from.ino] = made.ino;
    }
    return copy_attributes(from, made.ino);
}

Status RemoteFs::TreeClone::remove(InodeId dir, const std::string& name) {
    LFS_ASSIGN(const Attr attr, call<Result<Attr>>(&Vfs::lookup, dir, name));
    if (!S_ISDIR(attr.mode)) return call<Status>(&Vfs::unlink, dir, name);
    LFS_ASSIGN(const std::vector<DirEntry> entries, fs_.list(attr.ino));
    for (const DirEntry& entry : entries) LFS_TRY(remove(attr.ino, entry.name));
    return call<Status>(&Vfs::rmdir, dir, name);
}

Result<RemoteFs::Cloned> RemoteFs::clone_tree(const Attr& from, const std::string& path) {
    Inside& in = *inside_;
    if (in.caller.uid != 0)
        return Status(Errc::perm, "a tree is cloned from a snapshot, which only root may take");
    LFS_ASSIGN(const Location at, locate(path));
    TreeClone work(*this);
    const uint64_t shared = in.bytes_shared();
    LFS_ASSIGN(const Inside::CloneSnapshot snapshot, in.take_snapshot(from));
    const std::string& hidden = snapshot.name;
    Status status = work.copy(snapshot.top, at.parent, hidden);
    if (status.is_ok()) status = work.call<Status>(&Vfs::sync_all);
    if (status.is_ok()) status = work.mark_copies();
    if (status.is_ok())
        status = work.call<Status>(
            &Vfs::rename, at.parent, hidden, at.parent, at.name, uint32_t{RENAME_NOREPLACE});
    if (!status.is_ok()) ignore(work.remove(at.parent, hidden), "the first error says more");
    const Status removed = in.remove_snapshot(snapshot);
    LFS_TRY(status.is_ok() ? removed : status.with_context(path));
    return Cloned{work.bytes, in.bytes_shared() - shared, {}, work.incomplete};
}

}  // namespace lumeofs::client
