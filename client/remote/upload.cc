// SPDX-License-Identifier: Apache-2.0
// RemoteFs::upload(). The data is staged in an unnamed file, which a failure or a kill discards.
//
// The staged file then gets the attributes of an existing target and is renamed over it. If that
// would lose a hard link or an attribute, the target takes over the staged contents instead.
// If a quota or the permissions let nothing be staged, the target is rewritten in place, and a
// local copy undoes an error.
//
// The target has at every moment its old contents, its new contents, or InodeFlags::kDataPending,
// with which it cannot be opened.
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cstdlib>
#include <sstream>

#include "client/remote/entries.h"
#include "client/remote/inside.h"
#include "common/base/inode_flags.h"

namespace lumeofs::client {

class RemoteFs::Upload {
public:
    Upload(RemoteFs& fs, const UploadedFile& file) : fs_(fs), in_(*fs.inside_), file_(file) {}
    Upload(const Upload&) = delete;
    Upload& operator=(const Upload&) = delete;
    ~Upload() {
        for (const HandleId handle : handles_) fs_.close(handle);
    }

    Status run(const Path& path) {
        Result<Attr> old = file_.is_new ? Result<Attr>(Errc::noent) : fs_.find_link(path);
        const bool is_link = old && S_ISLNK(old->mode);
        if (is_link) old = fs_.find(path);
        if (!old && old.code() != Errc::noent) return old.status();
        if (old && !S_ISREG(old->mode))
            return Status(S_ISDIR(old->mode) ? Errc::isdir : Errc::exist);
        LFS_ASSIGN(at_, old && is_link ? follow_links(fs_, path) : fs_.locate(path));
        if (old) return replace(*old);
        LFS_ASSIGN(const Opened staged, create_unnamed(at_.parent, file_.mode));
        LFS_TRY(file_.fill(staged.handle));
        file_.before_naming(staged.attr);
        LFS_TRY(RemoteEntries(fs_).finish_writing(staged.handle));
        return fs_.link(staged.attr.ino, at_);
    }

private:
    static constexpr size_t kPieceBytes = size_t{1} << 20;
    static constexpr uint32_t kWrite = 1, kReadWrite = 2;

    Result<Opened> keep_open(Result<Opened> opened) {
        if (opened) handles_.push_back(opened->handle);
        return opened;
    }

    // Scratch space needs no permission on the directory: naming the file is checked separately.
    Result<Opened> create_unnamed(InodeId directory, uint32_t mode, bool is_scratch = false) {
        Caller caller = in_.caller;
        caller.check = !is_scratch;
        return keep_open(await<Result<Opened>>(in_.loop, [&](auto done) {
            in_.vfs->create(caller, directory, "", mode, kReadWrite | OpenMode::kNameless, done);
        }));
    }

    Status sync(const Opened& file) { return in_.call<Status>(&Vfs::fsync, file.handle, false); }

    Result<uint64_t> size_of(const Opened& file) {
        LFS_ASSIGN(const Attr now,
                   in_.call<Result<Attr>>(&Vfs::getattr, file.attr.ino, file.handle));
        return now.size;
    }

    Status resize(const Opened& file, uint64_t size, bool data_pending = false) {
        SetAttrs change;
        change.data_pending = data_pending;
        change.size = size;
        return in_.call<Result<Attr>>(&Vfs::setattr, file.attr.ino, file.handle, change).status();
    }

    std::string policy_of(InodeId file) {
        const Result<Bytes> policy = fs_.get_xattr(file, std::string(kPolicyName));
        return policy ? std::string(as_text(*policy)) : "";
    }

    // Beside the target, or in the nearest directory above that has room and may be written.
    Result<std::optional<Opened>> stage_for(const Attr& old, bool needs_room) {
        for (stage_ = at_.parent;;) {
            LFS_ASSIGN(const StatFs room, fs_.statfs(stage_));
            const uint64_t free = room.free_bytes + room.trash_bytes;
            // If not even one version fits, the writes report why.
            if (!needs_room || file_.size <= free || file_.size > free + old.size) {
                const Result<Opened> staged = create_unnamed(stage_, 0600, true);
                if (staged) return std::optional(*staged);
                if (staged.code() != Errc::acces && staged.code() != Errc::perm)
                    return staged.status();
            }
            const Result<Attr> above = fs_.find({stage_, ".."});
            if (!above || above->ino == stage_) return std::optional<Opened>();
            stage_ = above->ino;
        }
    }

    Status replace(const Attr& old) {
        LFS_ASSIGN(
            const Opened target,
            keep_open(in_.call<Result<Opened>>(&Vfs::open, old.ino, kWrite | OpenMode::kAsStored)));
        was_incomplete_ = (old.flags & InodeFlags::kDataPending) != 0;
        LFS_ASSIGN(std::optional<Opened> place, stage_for(old, true));
        const bool lacks_room = !place;
        if (lacks_room && !file_.is_alone) return Status(Errc::nospc);
        // Only the writes tell a quota from a full cluster, which could not undo a rewrite.
        if (lacks_room) {
            LFS_ASSIGN(place, stage_for(old, false));
        }
        if (!place) return rewrite_in_place(target);
        const Opened& staged = *place;
        // Only files of one policy can share chunks, and only root can set one.
        const std::string policy = policy_of(old.ino);
        const bool has_own_policy = (old.flags & InodeFlags::kRule) != 0;
        bool has_same_policy = !has_own_policy && policy == policy_of(staged.attr.ino);
        if (!has_same_policy) {
            has_same_policy =
                fs_.set_xattr(staged.attr.ino, std::string(kPolicyName), as_view(policy)).is_ok();
        }
        Status filled = file_.fill(staged.handle);
        if (filled.is_ok()) filled = sync(staged);
        if (lacks_room && filled.code() == Errc::dquot) {
            LFS_TRY(resize(staged, 0));
            return rewrite_in_place(target);
        }
        LFS_TRY(filled);
        LFS_ASSIGN(const Attr parent, fs_.find({at_.parent, ""}));
        LFS_ASSIGN(const Attr now, in_.call<Result<Attr>>(&Vfs::getattr, old.ino, target.handle));
        const Path hidden(at_.parent, fmt::format(".lumeofs-upload-{:016x}", system_random()));
        const bool can_rename = stage_ == at_.parent && has_same_policy && now.nlink <= 1 &&
                                (parent.flags & InodeFlags::kProtected) == 0 &&
                                copy_attributes(now, staged.attr).is_ok() && sync(staged).is_ok() &&
                                fs_.link(staged.attr.ino, hidden).is_ok();
        if (!can_rename)
            return in_.call<Status>(&Vfs::replace_contents, staged.handle, target.handle);
        Status renamed = fs_.rename(hidden, at_, true);
        if (!renamed.is_ok()) ignore(fs_.remove(hidden), "the first error is reported");
        return renamed;
    }

    // As after a write, capabilities are gone, and so are set-ID bits unless root has written.
    Status copy_attributes(const Attr& old, const Attr& staged) {
        SetAttrs owner;
        if (old.uid != staged.uid) owner.uid = old.uid;
        if (old.gid != staged.gid) owner.gid = old.gid;
        if (owner.uid || owner.gid) LFS_TRY(fs_.set_attributes(staged.ino, owner));
        if ((staged.flags & InodeFlags::kAcl) != 0)
            LFS_TRY(fs_.remove_xattr(staged.ino, std::string(kAclName)));
        LFS_ASSIGN(const Bytes listed, fs_.list_xattrs(old.ino));
        std::istringstream names{std::string(as_text(listed))};
        for (std::string name; std::getline(names, name, '\0');) {
            if (name == kCapabilityName) continue;
            LFS_ASSIGN(const Bytes value, fs_.get_xattr(old.ino, name));
            LFS_TRY(fs_.set_xattr(staged.ino, name, value));
        }
        SetAttrs rest;
        rest.mode = old.mode & (in_.caller.uid == 0 ? 07777U : 01777U);
        if (((old.flags ^ staged.flags) & InodeFlags::kOfChattr) != 0)
            rest.flags = old.flags & InodeFlags::kOfChattr;
        return fs_.set_attributes(staged.ino, rest).status();
    }

    void restore_time(const Opened& target) {
        if (was_incomplete_) return;  // a new mtime would clear the mark
        SetAttrs times;
        times.mtime = target.attr.mtime;
        ignore(fs_.set_attributes(target.attr.ino, times), "only the owner may set it");
    }

    Status save_locally(InodeId file, int local) {
        LFS_ASSIGN(const Opened old,
                   keep_open(in_.call<Result<Opened>>(&Vfs::open, file, OpenMode::kAsStored)));
        for (uint64_t at = 0;;) {
            LFS_ASSIGN(const ReadData data, fs_.read(old.handle, at, kPieceBytes));
            if (data.size == 0) return ok_status();
            for (const Buffer& part : data.parts) {
                if (::write(local, part.data(), part.size()) != static_cast<ssize_t>(part.size()))
                    return Status(Errc::nospc);
            }
            at += data.size;
        }
    }

    Status write_from(int local, HandleId handle) {
        for (uint64_t at = 0;;) {
            Buffer piece = Buffer::allocate(kPieceBytes);
            const ssize_t count =
                pread(local, piece.mutable_data(), kPieceBytes, static_cast<off_t>(at));
            if (count <= 0) return count == 0 ? ok_status() : Status(Errc::io);
            LFS_TRY(fs_.write(handle, at, piece.slice(0, static_cast<size_t>(count))));
            at += static_cast<uint64_t>(count);
        }
    }

    Status rewrite(const Opened& target,
                   const std::function<Status(HandleId)>& fill,
                   bool stays_incomplete = false) {
        LFS_TRY(resize(target, 0, true));
        const Status filled = fill(target.handle), synced = sync(target);
        LFS_TRY(filled.is_ok() ? synced : filled);
        LFS_ASSIGN(const uint64_t size, size_of(target));
        return resize(target, size, stays_incomplete);
    }

    // The local copy has a name, so that it survives a kill.
    Status rewrite_in_place(const Opened& target) {
        const char* temporary = std::getenv("TMPDIR");
        std::string copy =
            fmt::format("{}/lumeofs-upload-XXXXXX", temporary ? temporary : "/var/tmp");
        const int local = mkstemp(copy.data());
        Status status = local < 0 ? Status(Errc::acces) : save_locally(target.attr.ino, local);
        bool is_needed = false;
        if (!status.is_ok()) {
            status = status.with_context("cannot save the old version as " + copy);
        } else if (status = rewrite(target, file_.fill); !status.is_ok()) {
            const auto restore = [&](HandleId to) { return write_from(local, to); };
            is_needed = !rewrite(target, restore, was_incomplete_).is_ok();
            if (!is_needed) restore_time(target);
        }
        if (local >= 0) ::close(local);
        if (local >= 0 && !is_needed) unlink(copy.c_str());
        return is_needed ? status.with_context("it is incomplete; the old version is " + copy)
                         : status;
    }

    RemoteFs& fs_;
    Inside& in_;
    const UploadedFile& file_;
    Location at_;
    std::vector<HandleId> handles_;
    InodeId stage_;  // the directory of the staged file
    bool was_incomplete_ = false;
};

Status RemoteFs::upload(const Path& path, const UploadedFile& file) {
    return Upload(*this, file).run(path);
}

}  // namespace lumeofs::client
