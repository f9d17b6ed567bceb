// SPDX-License-Identifier: Apache-2.0
#include "mirror/file_copy.h"
#include "common/wire/codec.h"

#include <sys/stat.h>

namespace lumeofs::mirror {

using client::Attr;
using client::HandleId;
using client::Opened;
using client::Vfs;

// From `at` on. Behind the last one there is an empty one at `size`.
Result<DataRange> FileCopy::next_data(Site& site, HandleId file, uint64_t at, uint64_t size) {
    const auto data = line_.call<uint64_t>(site, &Vfs::lseek, file, at, client::Seek::data);
    if (data.code() == Errc::nxio) return DataRange{size, 0};
    LFS_TRY(data);
    LFS_ASSIGN(const uint64_t end,
               line_.call<uint64_t>(site, &Vfs::lseek, file, *data, client::Seek::hole));
    return DataRange{*data, end - *data};
}

Status FileCopy::set_size(const Opened& file, uint64_t size) {
    client::SetAttrs attrs;
    attrs.size = size;
    return line_.call<Attr>(target_, &Vfs::setattr, file.attr.ino, file.handle, attrs).status();
}

Status FileCopy::copy_data(const Attr& from, const Opened& to) {
    constexpr uint64_t kAtOnce = 1 << 20;
    LFS_TRY(set_size(to, from.size));
    LFS_ASSIGN(const Opened file,
               line_.call<Opened>(source_, &Vfs::open, from.ino, client::OpenMode::kNoAtime));
    for (uint64_t at = 0, end = 0; at < from.size;) {
        if (at >= end) {
            LFS_ASSIGN(const DataRange data, next_data(source_, file.handle, at, from.size));
            at = data.offset, end = data.end();
            if (data.length == 0) break;
        }
        LFS_ASSIGN(client::ReadData read,
                   line_.call<client::ReadData>(
                       source_, &Vfs::read, file.handle, at, std::min(kAtOnce, end - at)));
        if (read.size == 0) return Status(Errc::io, "it was truncated");
        read.join();
        LFS_TRY(line_.wait<uint64_t>(
            [&](auto done) { target_.vfs().write({}, to.handle, at, read.parts[0], done); }));
        at += read.size;
    }
    line_.close(source_, file.handle);
    return line_.call(target_, &Vfs::fsync, to.handle, false);
}

Result<std::set<std::string>> FileCopy::xattr_names(Site& site, InodeId ino) {
    LFS_ASSIGN(const Bytes list, line_.call<Bytes>(site, &Vfs::listxattr, ino));
    std::set<std::string> names;
    for (auto at = list.begin(); at < list.end();) {
        const auto end = std::find(at, list.end(), 0);
        names.emplace(at, end);
        at = end == list.end() ? end : end + 1;
    }
    return names;
}

Result<bool> FileCopy::has_same_xattrs(InodeId from, InodeId to) {
    LFS_ASSIGN(const auto wanted, xattr_names(source_, from));
    LFS_ASSIGN(const auto there, xattr_names(target_, to));
    if (wanted != there) return false;
    for (const std::string& name : wanted) {
        LFS_ASSIGN(const Bytes one, line_.call<Bytes>(source_, &Vfs::getxattr, from, name));
        LFS_ASSIGN(const Bytes other, line_.call<Bytes>(target_, &Vfs::getxattr, to, name));
        if (one != other) return false;
    }
    return true;
}

// A new owner takes set-id bits and capabilities away, so he comes first.
Status FileCopy::copy_attributes(const Attr& from, InodeId to) {
    client::SetAttrs owner, rest;
    owner.uid = from.uid;
    owner.gid = from.gid;
    if (!S_ISLNK(from.mode)) rest.mode = from.mode;
    rest.atime = from.atime;
    rest.mtime = from.mtime;
    // After an interruption, a needless chown would look like a change that a user has reverted.
    LFS_ASSIGN(const Attr now, line_.call<Attr>(target_, &Vfs::getattr, to, HandleId{}));
    if (now.uid != from.uid || now.gid != from.gid)
        LFS_TRY(line_.call<Attr>(target_, &Vfs::setattr, to, HandleId{}, owner));
    LFS_ASSIGN(const auto wanted, xattr_names(source_, from.ino));
    LFS_ASSIGN(const auto there, xattr_names(target_, to));
    for (const std::string& name : there) {
        if (!wanted.contains(name)) LFS_TRY(line_.call(target_, &Vfs::removexattr, to, name));
    }
    for (const std::string& name : wanted) {
        LFS_ASSIGN(const Bytes value, line_.call<Bytes>(source_, &Vfs::getxattr, from.ino, name));
        LFS_TRY(line_.call(target_, &Vfs::setxattr, to, name, View(value), 0u));
    }
    return line_.call<Attr>(target_, &Vfs::setattr, to, HandleId{}, rest).status();
}

Result<InodeId> FileCopy::make(const Attr& from,
                               InodeId dir,
                               const std::string& name,
                               const std::function<Status()>& before_naming) {
    if (S_ISREG(from.mode)) {
        LFS_ASSIGN(
            const Opened made,
            line_.call<Opened>(
                target_, &Vfs::create, dir, std::string(), 0600u, 1 | client::OpenMode::kNameless));
        Status status = copy_data(from, made);
        if (status.is_ok()) status = copy_attributes(from, made.attr.ino);
        if (status.is_ok() && before_naming) status = before_naming();
        if (status.is_ok())
            status = line_.call<Attr>(target_, &Vfs::link, made.attr.ino, dir, name).status();
        line_.close(target_, made.handle);
        LFS_TRY(status);
        return made.attr.ino;
    }
    if (before_naming) LFS_TRY(before_naming());
    Result<Attr> made = Errc::io;
    if (S_ISLNK(from.mode)) {
        LFS_ASSIGN(const std::string text,
                   line_.call<std::string>(source_, &Vfs::readlink, from.ino));
        made = line_.call<Attr>(target_, &Vfs::symlink, dir, name, text);
    } else if (S_ISDIR(from.mode)) {
        made = line_.call<Attr>(target_, &Vfs::mkdir, dir, name, 0700u);
    } else {
        made = line_.call<Attr>(target_, &Vfs::mknod, dir, name, from.mode, from.rdev);
    }
    LFS_TRY(made);
    LFS_TRY(copy_attributes(from, made->ino));
    return made->ino;
}

Status FileCopy::replace(InodeId scratch, InodeId to, uint64_t pair) {
    wire::MirrorOrderT order;
    order.verb = wire::MirrorVerb::replace;
    order.pair = pair;
    order.scratch = scratch.value;
    order.file = to.value;
    for (;;) {
        wire::MirrorStepT step;
        step.body = wire::encode<wire::MirrorOrder>(order);
        wire::MutationOpUnion op;
        op.Set(std::move(step));
        LFS_ASSIGN(const wire::MetaReplyT reply,
                   line_.wait<wire::MetaReplyT>([&](auto done) { target_.change(op, done); }));
        if (reply.changes == 0) return {};
        order.number = static_cast<uint32_t>(reply.changes);
    }
}

// The file is not touched before all new data has come over the line.
Status FileCopy::overwrite(const Attr& from, InodeId to) {
    if (S_ISREG(from.mode)) {
        LFS_ASSIGN(const wire::MirrorViewT site, line_.view(target_));
        LFS_ASSIGN(const Opened near,
                   line_.call<Opened>(target_,
                                      &Vfs::create,
                                      kRootInode,
                                      std::string(),
                                      0600u,
                                      2 | client::OpenMode::kNameless));
        Status copied = copy_data(from, near);
        if (copied.is_ok()) copied = copy_attributes(from, near.attr.ino);
        if (copied.is_ok()) copied = replace(near.attr.ino, to, site.state->pair);
        line_.close(target_, near.handle);
        LFS_TRY(copied);
    }
    return copy_attributes(from, to);
}

}  // namespace lumeofs::mirror
