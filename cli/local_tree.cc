// SPDX-License-Identifier: Apache-2.0
// The FileTree of this host.
#include <absl/strings/str_split.h>
#include <fcntl.h>
#include <fmt/format.h>
#include <linux/limits.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>

#include "cli/file_tree.h"
#include "cli/local_file.h"
#include "common/base/inode_flags.h"
#include "common/env/daemon.h"

namespace lumeofs::cli {
namespace {

// Without seeking; holes become zeros.
Status write_stream(int fd, const DataSource& source) {
    uint64_t written = 0;
    const DataSink sink = [&](uint64_t offset, const Buffer& data) {
        while (written < offset) {
            const Bytes zeros(std::min<uint64_t>(offset - written, kTransferPiece));
            LFS_TRY(write_fully(fd, zeros));
            written += zeros.size();
        }
        written += data.size();
        return write_fully(fd, data.view());
    };
    LFS_ASSIGN(const uint64_t size, source(sink));
    return sink(size, Buffer());
}

// For a file that must keep its inode. The space is reserved before the first byte changes.
Status overwrite_from(const StagedFile& staged, off_t size, const std::string& path, int flags) {
    const OpenFile target(open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC | flags, 0600));
    LFS_TRY(system_status(target.fd));
    if (size > 0 && fallocate(target.fd, FALLOC_FL_KEEP_SIZE, 0, size) != 0 && errno != EOPNOTSUPP)
        return system_error(errno);
    Status status = write_stream(
        target.fd, [&](const DataSink& sink) { return read_descriptor(staged.fd, false, sink); });
    if (status.is_ok()) status = system_status(ftruncate(target.fd, size));
    if (status.is_ok()) status = target.flush();
    return status.is_ok() ? status : status.with_context("left incomplete by a download in place");
}

FileTime file_time_of(const timespec& time) {
    return FileTime::of(time.tv_sec, static_cast<uint32_t>(time.tv_nsec));
}

class LocalTree final : public FileTree {
public:
    explicit LocalTree(FileCopier copier) : copier_(std::move(copier)) {}

    Result<TreeEntry> find(const TreePath& place, bool follow) override {
        struct stat info = {};
        LFS_TRY(system_status((follow ? stat : lstat)(place.path.c_str(), &info)));
        client::Attr attr;
        attr.ino = InodeId{info.st_ino};
        attr.mode = info.st_mode;
        attr.nlink = static_cast<uint32_t>(info.st_nlink);
        attr.uid = info.st_uid;
        attr.gid = info.st_gid;
        attr.rdev = static_cast<uint32_t>(info.st_rdev);
        attr.size = static_cast<uint64_t>(info.st_size);
        attr.allocated = static_cast<uint64_t>(info.st_blocks) * 512;
        attr.atime = file_time_of(info.st_atim);
        attr.mtime = file_time_of(info.st_mtim);
        attr.ctime_ns = file_time_of(info.st_ctim).ns();
        return TreeEntry{place.path, attr, info.st_dev};
    }

    Result<std::vector<std::string>> list(const TreeEntry& directory) override {
        std::vector<std::string> names;
        std::error_code error;
        for (std::filesystem::directory_iterator it(directory.path, error), end;
             !error && it != end;
             it.increment(error))
            names.push_back(it->path().filename());
        if (error) return system_error(error.value());
        std::ranges::sort(names);
        return names;
    }

    Result<std::string> read_link(const TreeEntry& entry) override {
        std::error_code error;
        std::string target = std::filesystem::read_symlink(entry.path, error);
        if (error) return system_error(error.value());
        return target;
    }

    Result<XattrValues> xattrs(const TreeEntry& entry) override {
        XattrValues values;
        std::string buffer(XATTR_SIZE_MAX, '\0');
        ssize_t size = llistxattr(entry.path.c_str(), buffer.data(), buffer.size());
        if (size < 0 && errno == EOPNOTSUPP) return values;
        LFS_TRY(system_status(size));
        const std::vector<std::string> names =
            absl::StrSplit(buffer.substr(0, static_cast<size_t>(size)), '\0', absl::SkipEmpty());
        for (const std::string& name : names) {
            size = lgetxattr(entry.path.c_str(), name.c_str(), buffer.data(), buffer.size());
            if (size < 0 && (errno == ENODATA || errno == EOPNOTSUPP)) continue;
            LFS_TRY(system_status(size));
            values[name] = buffer.substr(0, static_cast<size_t>(size));
        }
        return values;
    }

    Status check_readable(const TreeEntry& file) override {
        return system_status(OpenFile(open(file.path.c_str(), O_RDONLY | O_CLOEXEC)).fd);
    }

    Result<uint64_t> read(const TreeEntry& entry, const DataSink& sink) override {
        const OpenFile file(open(entry.path.c_str(), O_RDONLY | O_CLOEXEC));
        LFS_TRY(system_status(file.fd));
        return read_descriptor(file.fd, entry.is_sparse(), sink);
    }

    // Where names ignore case, another entry of the source may have taken the name meanwhile.
    Status store(const TreePath& place, const StoredFile& file) override {
        const std::string& path = place.path;
        if (copier_) return copier_(file.origin, path, file.like.mode & 0777);
        const bool follows = file.target == StoredFile::Target::unknown;
        const Result<TreeEntry> old = find(place, false),
                                target = follows ? find(place, true) : old;
        if (!old && old.code() != Errc::noent) return old.status();
        if (target && !S_ISREG(target->attr.mode)) {
            if (!follows) return Status(Errc::exist);
            const OpenFile device(open(path.c_str(), O_WRONLY | O_CLOEXEC));
            LFS_TRY(system_status(device.fd));
            return write_stream(device.fd, file.source);
        }
        if (target) LFS_TRY(system_status(access(path.c_str(), W_OK)));
        std::error_code ignored;
        const std::string real =
            target && follows ? std::filesystem::canonical(path, ignored).string() : path;
        StagedFile staged;
        Status beside = staged.create_beside(real);
        if (!beside.is_ok() && (!old || !staged.create_beside("/var/tmp/").is_ok())) return beside;
        LFS_ASSIGN(const off_t size, write_sparse(staged.fd, file.source));
        if (!old || (beside.is_ok() && prepare_replacement(staged, *old))) {
            LFS_TRY(system_status(fchmod(staged.fd, file.like.mode & 0777)));
            if (old) LFS_TRY(system_status(fsync(staged.fd)));
            Status published = staged.publish(path);
            if (published.code() != Errc::busy) return published;  // EBUSY: it is a bind mount
        }
        LFS_TRY(overwrite_from(staged, size, path, follows ? 0 : O_NOFOLLOW));
        if (follows) {
            ignore(system_status(chmod(path.c_str(), file.like.mode & 0777)),
                   "another user may own it");
        }
        return ok_status();
    }

    Result<TreeEntry> make(const TreePath& place,
                           const client::Attr& like,
                           const std::string& target) override {
        const char* path = place.path.c_str();
        LFS_TRY(system_status(S_ISDIR(like.mode)   ? mkdir(path, like.mode & 07777)
                              : S_ISLNK(like.mode) ? symlink(target.c_str(), path)
                                                   : mknod(path, like.mode, like.rdev)));
        return find(place, false);
    }

    Status link(const TreeEntry& file, const TreePath& place) override {
        return system_status(::link(file.path.c_str(), place.path.c_str()));
    }

    Status rename(const TreePath& from, const TreePath& to) override {
        return system_status(std::rename(from.path.c_str(), to.path.c_str()));
    }

    Status remove(const TreePath& place) override {
        return system_status(unlink(place.path.c_str()));
    }

    Status change(const TreeEntry& entry, const client::SetAttrs& to) override {
        const char* path = entry.path.c_str();
        if (to.uid || to.gid)
            LFS_TRY(system_status(lchown(path, to.uid.value_or(~0U), to.gid.value_or(~0U))));
        if (to.mode)
            LFS_TRY(system_status(fchmodat(AT_FDCWD, path, *to.mode, AT_SYMLINK_NOFOLLOW)));
        if (!to.atime || !to.mtime) return ok_status();
        const timespec times[] = {{to.atime->seconds(), to.atime->nanoseconds()},
                                  {to.mtime->seconds(), to.mtime->nanoseconds()}};
        return system_status(utimensat(AT_FDCWD, path, times, AT_SYMLINK_NOFOLLOW));
    }

    Status set_xattr(const TreeEntry& entry,
                     const std::string& name,
                     const std::string& value) override {
        return system_status(
            lsetxattr(entry.path.c_str(), name.c_str(), value.data(), value.size(), 0));
    }

    Status remove_acls(const TreeEntry& entry) override {
        for (const std::string& name : {std::string(kAclName), std::string(kDefaultAclName)}) {
            if (lgetxattr(entry.path.c_str(), name.c_str(), nullptr, 0) > 0)
                LFS_TRY(system_status(lremovexattr(entry.path.c_str(), name.c_str())));
        }
        return ok_status();
    }

private:
    // Gives `staged` the owner and extended attributes of `old`. False if a rename would lose any
    // of them, or separate `old` from its other names.
    bool prepare_replacement(const StagedFile& staged, const TreeEntry& old) {
        if (!S_ISREG(old.attr.mode) || old.attr.nlink != 1) return false;
        const Result<XattrValues> values = xattrs(old);
        if (!values || fchown(staged.fd, old.attr.uid, old.attr.gid) != 0) return false;
        fremovexattr(staged.fd, std::string(kAclName).c_str());  // inherited from the directory
        for (const auto& [name, value] : *values) {
            if (name == kCapabilityName) continue;  // any write removes it
            if (fsetxattr(staged.fd, name.c_str(), value.data(), value.size(), 0) != 0)
                return false;
        }
        return true;
    }

    const FileCopier copier_;
};

}  // namespace

std::unique_ptr<FileTree> local_tree(FileCopier copier) {
    return std::make_unique<LocalTree>(std::move(copier));
}

std::string below(const std::string& directory, const std::string& name) {
    return directory.empty() || directory.back() == '/' ? directory + name : directory + "/" + name;
}

std::string temporary_beside(const std::string& path) {
    return fmt::format(
        "{}.lumeofs-copy-{:016x}", path.substr(0, path.rfind('/') + 1), system_random());
}

}  // namespace lumeofs::cli
