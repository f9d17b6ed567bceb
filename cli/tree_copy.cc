// SPDX-License-Identifier: Apache-2.0
#include "cli/tree_copy.h"

#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <cstring>

#include "common/base/inode_flags.h"

namespace lumeofs::cli {
namespace {

bool is_denied(const Status& status) {
    return status.code() == Errc::perm || status.code() == Errc::acces ||
           status.code() == Errc::opnotsupp;
}

// A local path can lead through a mount to a file of the cluster.
bool is_same_inode(const TreeEntry& a, const TreeEntry& b) {
    return a.attr.ino == b.attr.ino && a.attr.ctime_ns == b.attr.ctime_ns;
}

Status write_nonzero_blocks(const DataSink& sink, uint64_t offset, const Buffer& data) {
    static constexpr std::array<uint8_t, 4096> kZeros = {};
    size_t start = 0;
    for (size_t at = 0; at + kZeros.size() <= data.size(); at += kZeros.size()) {
        if (std::memcmp(data.data() + at, kZeros.data(), kZeros.size()) != 0) continue;
        if (start < at) LFS_TRY(sink(offset + start, data.slice(start, at - start)));
        start = at + kZeros.size();
    }
    if (start == data.size()) return ok_status();
    return sink(offset + start, data.slice(start, data.size() - start));
}

class TreeCopy {
public:
    TreeCopy(FileTree& from, FileTree& to, CopyObserver& observer)
        : from_(from), to_(to), observer_(observer) {}

    Status copy_top(TreeEntry source, const std::string& path) {
        const Result<TreeEntry> old = to_.find(path, true);
        if (old && is_same_inode(source, *old))
            return Status(Errc::inval, "source and target are the same file");
        if (S_ISREG(source.attr.mode)) return copy_single_file(source, path);
        if (!S_ISDIR(source.attr.mode))
            return Status(Errc::inval, source.path + " is neither file nor directory");
        if (old && !S_ISDIR(old->attr.mode)) return Status(Errc::notdir);
        if (!old) LFS_TRY(create(source, path));
        LFS_ASSIGN(top_, to_.find(below(path, ""), true));
        source.path = below(source.path, "");
        copy_children(source, top_.path);
        // `download / /tmp` must not change the owner and mode of /tmp.
        if (old && (path.ends_with('/') || path.ends_with("/."))) return ok_status();
        const Status kept = copy_attributes(source, top_);
        return old && kept.code() == Errc::perm ? ok_status() : kept;
    }

private:
    // Marks an error as one of the source, since it is reported under the target's path.
    template <typename T>
    static Result<T> reading(const std::string& path, Result<T> result) {
        if (result) return result;
        return result.status().with_context("cannot read " + path);
    }

    Status copy_data(const TreeEntry& source, const std::string& path, const client::Attr& like) {
        observer_.file_begins(source.path, source.attr.size);
        LFS_TRY(from_.check_readable(source).with_context("cannot read " + source.path));
        const auto fill = [&](const DataSink& sink) -> Result<uint64_t> {
            uint64_t end = 0;
            Status written;
            const auto size = from_.read(source, [&](uint64_t offset, const Buffer& data) {
                observer_.copied(offset - std::exchange(end, offset + data.size()), data.view());
                written = source.is_sparse() ? write_nonzero_blocks(sink, offset, data)
                                             : sink(offset, data);
                return written;
            });
            LFS_TRY(written);
            if (size) observer_.copied(*size - end, {});
            return reading(source.path, size);
        };
        LFS_TRY(to_.store(path, like, fill));
        observer_.file_done();
        return ok_status();
    }

    static client::SetAttrs times_of(const TreeEntry& source) {
        client::SetAttrs times;
        times.atime = source.attr.atime;
        times.mtime = source.attr.mtime;
        return times;
    }

    Status copy_single_file(const TreeEntry& source, const std::string& path) {
        LFS_TRY(copy_data(source, path, source.attr));
        LFS_ASSIGN(const TreeEntry made, to_.find(path, false));
        if (!S_ISREG(made.attr.mode)) return ok_status();
        const Status dated = to_.change(made, times_of(source));
        return is_denied(dated) ? ok_status() : dated;
    }

    void copy_children(const TreeEntry& source, const std::string& path) {
        Result<std::vector<std::string>> names = from_.list(source);
        if (!names) return observer_.failed(source.path, names.status());
        std::ranges::sort(*names);
        for (const std::string& name : *names) {
            const Status status = copy_entry(below(source.path, name), below(path, name));
            if (!status.is_ok()) observer_.failed(below(path, name), status);
        }
    }

    Status copy_entry(const std::string& source_path, const std::string& path) {
        if (path.size() >= kMaxPathBytes) return Status(Errc::nametoolong);
        LFS_ASSIGN(const TreeEntry source, reading(source_path, from_.find(source_path, false)));
        if (source.attr.ino == top_.attr.ino) {
            LFS_ASSIGN(const TreeEntry top, to_.find(top_.path, true));
            if (is_same_inode(source, top))
                return Status(Errc::inval, "cannot copy a directory into itself");
        }
        const Result<TreeEntry> old = to_.find(path, false);
        if (!old && old.code() != Errc::noent) return old.status();
        const bool is_folder = S_ISDIR(source.attr.mode);
        if (old && S_ISDIR(old->attr.mode) != is_folder)
            return Status(is_folder ? Errc::notdir : Errc::isdir);
        const TreeEntry* linked = earlier_copy(source);
        if (!old || (S_ISREG(source.attr.mode) && S_ISREG(old->attr.mode) && old->attr.nlink == 1 &&
                     !linked)) {
            LFS_TRY(create(source, path));
        } else if (!is_folder && !(linked && linked->attr.ino == old->attr.ino)) {
            LFS_TRY(replace(source, path));
        }
        if (earlier_copy(source)) return ok_status();
        if (is_folder) copy_children(source, path);
        LFS_ASSIGN(const TreeEntry made, to_.find(path, false));
        if (!is_folder && source.attr.nlink > 1)
            copies_[{source.file_system, source.attr.ino}] = made;
        const Status kept = copy_attributes(source, made);
        return old && kept.code() == Errc::perm ? ok_status() : kept;  // it is another user's
    }

    const TreeEntry* earlier_copy(const TreeEntry& source) const {
        const auto found = copies_.find({source.file_system, source.attr.ino});
        return found == copies_.end() ? nullptr : &found->second;
    }

    // It stays private until it has its owner.
    Status create(const TreeEntry& source, const std::string& path) {
        if (const TreeEntry* linked = earlier_copy(source)) {
            Status status = to_.link(*linked, path);
            // A quota boundary or the kind of file system can forbid hard links.
            if (status.code() != Errc::xdev && !is_denied(status)) return status;
            copies_.erase({source.file_system, source.attr.ino});
        }
        client::Attr like = source.attr;
        like.mode = (like.mode & S_IFMT) | (S_ISDIR(like.mode) ? 0700U : 0600U);
        if (S_ISREG(like.mode)) return copy_data(source, path, like);
        if (!S_ISLNK(like.mode)) return to_.make(path, like, "");
        LFS_ASSIGN(const std::string target, reading(source.path, from_.read_link(source)));
        return to_.make(path, like, target);
    }

    Status replace(const TreeEntry& source, const std::string& path) {
        const std::string temporary = temporary_beside(path);
        LFS_TRY(create(source, temporary));
        Status renamed = to_.rename(temporary, path);
        if (!renamed.is_ok()) ignore(to_.remove(temporary), "the first error is reported");
        return renamed;
    }

    // False if the caller may not. Like cp, it then keeps at least the group where possible.
    Result<bool> copy_owner(const TreeEntry& source, const TreeEntry& made) {
        if (made.attr.uid == source.attr.uid && made.attr.gid == source.attr.gid) return true;
        client::SetAttrs owner;
        owner.uid = source.attr.uid;
        owner.gid = source.attr.gid;
        const Status status = to_.change(made, owner);
        if (status.is_ok()) return true;
        if (!is_denied(status) && status.code() != Errc::inval) return status;  // an unmapped ID
        owner.uid.reset();
        ignore(to_.change(made, owner), "the caller may not be in that group");
        return false;
    }

    Status copy_xattrs(const TreeEntry& source, const TreeEntry& made, bool* has_acl) {
        LFS_ASSIGN(const XattrValues values, reading(source.path, from_.xattrs(source)));
        LFS_TRY(to_.remove_acls(made));
        Status first;
        *has_acl = true;
        // In reverse, so that user.* is set before an ACL can take away the permission to do so.
        for (auto it = values.rbegin(); it != values.rend(); ++it) {
            const Status status = to_.set_xattr(made, it->first, it->second);
            if (it->first == kAclName) *has_acl = status.is_ok();
            const bool is_acl = it->first == kAclName || it->first == kDefaultAclName;
            if (first.is_ok() && !status.is_ok() && (is_acl || !is_denied(status)))
                first = status.with_context("cannot preserve " + it->first);
        }
        return first;
    }

    // A change of owner clears set-ID bits and capabilities, so it comes first.
    Status copy_attributes(const TreeEntry& source, const TreeEntry& made) {
        LFS_ASSIGN(const bool has_owner, copy_owner(source, made));
        bool has_acl = false;
        Status extended = copy_xattrs(source, made, &has_acl);
        client::SetAttrs rest = times_of(source);
        uint32_t kept = has_owner || S_ISDIR(source.attr.mode) ? 07777U : 0777U;
        if (!has_acl) kept &= ~070U;  // the group bits may be the mask of a lost ACL
        if (!S_ISLNK(source.attr.mode)) rest.mode = source.attr.mode & kept;
        LFS_TRY(to_.change(made, rest));
        return extended;
    }

    FileTree& from_;
    FileTree& to_;
    CopyObserver& observer_;
    TreeEntry top_;                                             // of the target
    std::map<std::pair<uint64_t, InodeId>, TreeEntry> copies_;  // of files with several names
};

}  // namespace

void copy_tree(FileTree& from,
               const TreeEntry& source,
               FileTree& to,
               const std::string& target,
               CopyObserver& observer) {
    const Status status = TreeCopy(from, to, observer).copy_top(source, target);
    if (!status.is_ok()) observer.failed(target, status);
}

}  // namespace lumeofs::cli
