// SPDX-License-Identifier: Apache-2.0
// The calls of RemoteFs for links, special files and attributes.
#include <sys/stat.h>

#include "client/mount.h"
#include "client/remote/inside.h"

namespace lumeofs::client {

uint32_t RemoteFs::volume_group() {
    Inside& in = *inside_;
    return await<uint32_t>(in.loop, [&](auto done) { done(in.vfs->parts().meta().group()); });
}

Result<std::string> RemoteFs::path_of(InodeId directory) {
    // The number of a view is valid only in the client that assigned it.
    if (ViewNumbers::is_view(directory)) return Errc::stale;
    Inside& in = *inside_;
    return await<Result<std::string>>(in.loop,
                                      [&](auto done) { in.vfs->path_of(directory, done); });
}

Result<std::string> RemoteFs::read_link(InodeId link) {
    return inside_->call<Result<std::string>>(&Vfs::readlink, link);
}

Result<Attr> RemoteFs::make_node(const Path& path,
                                 uint32_t mode,
                                 uint32_t device,
                                 const std::string& target) {
    LFS_ASSIGN(const Location at, locate(path));
    Inside& in = *inside_;
    if (S_ISDIR(mode)) return in.call<Result<Attr>>(&Vfs::mkdir, at.parent, at.name, mode & 07777);
    if (S_ISLNK(mode)) return in.call<Result<Attr>>(&Vfs::symlink, at.parent, at.name, target);
    if ((S_ISCHR(mode) || S_ISBLK(mode)) && in.caller.uid != 0) return Errc::perm;
    return in.call<Result<Attr>>(&Vfs::mknod, at.parent, at.name, mode, device);
}

Status RemoteFs::remove_directory(const Path& path) {
    LFS_ASSIGN(const Location at, locate(path));
    // Vfs relies on the kernel's lookup to report a missing snapshot.
    LFS_TRY(inside_->call<Result<Attr>>(&Vfs::lookup, at.parent, at.name));
    return inside_->call<Status>(&Vfs::rmdir, at.parent, at.name);
}

Status RemoteFs::link(InodeId file, const Path& path) {
    LFS_ASSIGN(const Location at, locate(path));
    return inside_->call<Result<Attr>>(&Vfs::link, file, at.parent, at.name).status();
}

Result<Attr> RemoteFs::set_attributes(InodeId ino, const SetAttrs& changes) {
    Inside& in = *inside_;
    return await<Result<Attr>>(in.loop, [&](auto done) {
        in.vfs->setattr(in.caller_to_change(ino, changes), ino, {}, changes, done);
    });
}

Result<Bytes> RemoteFs::list_xattrs(InodeId ino) {
    return inside_->call<Result<Bytes>>(&Vfs::listxattr, ino);
}

Result<Bytes> RemoteFs::get_xattr(InodeId ino, const std::string& name) {
    return inside_->call<Result<Bytes>>(&Vfs::getxattr, ino, name);
}

Status RemoteFs::set_xattr(InodeId ino, const std::string& name, View value) {
    return inside_->call<Status>(&Vfs::setxattr, ino, name, value, 0U);
}

Status RemoteFs::remove_xattr(InodeId ino, const std::string& name) {
    return inside_->call<Status>(&Vfs::removexattr, ino, name);
}

Result<uint64_t> RemoteFs::seek_data(HandleId handle, uint64_t offset) {
    return inside_->call<Result<uint64_t>>(&Vfs::lseek, handle, offset, Seek::data);
}

Result<StatFs> RemoteFs::statfs(InodeId directory) {
    return inside_->call<Result<StatFs>>(&Vfs::statfs, directory);
}

Status RemoteFs::sync() { return inside_->call<Status>(&Vfs::sync_all); }

}  // namespace lumeofs::client
