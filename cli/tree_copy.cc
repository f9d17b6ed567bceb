// SPDX-License-Identifier: Apache-2.0
#include "cli/tree_copy.h"

#include <sys/stat.h>

#include <algorithm>
#include <array>
#include <cstring>
#include <shared_mutex>

#include "cli/worker_pool.h"
#include "common/base/inode_flags.h"

namespace lumeofs::cli {
namespace {

constexpr size_t kFilesInFlight = 16;
// A larger file keeps the network busy by itself, and several would make a local disk seek.
constexpr uint64_t kSmallFileBytes = uint64_t{8} << 20;

bool has_other_names(const TreeEntry& entry) {
    return !S_ISDIR(entry.attr.mode) && entry.attr.nlink > 1;
}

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
        const Result<TreeEntry> old = to_.find({path}, true);
        if (old && is_same_inode(source, *old))
            return Status(Errc::inval, "source and target are the same file");
        if (S_ISREG(source.attr.mode)) return copy_single_file(source, path);
        if (!S_ISDIR(source.attr.mode))
            return Status(Errc::inval, source.path + " is neither file nor directory");
        if (old && !S_ISDIR(old->attr.mode)) return Status(Errc::notdir);
        if (!old) LFS_TRY(to_.make({path}, as_private(source), ""));
        LFS_ASSIGN(top_, to_.find({below(path, "")}, true));
        source.path = below(source.path, "");
        const auto top = std::make_shared<Directory>(*this, nullptr, source, top_, !old);
        // `download / /tmp` must not change the owner and mode of /tmp.
        top->gets_attributes = !old || !(path.ends_with('/') || path.ends_with("/."));
        WorkerPool workers(kFilesInFlight);
        copy_children(top, workers);
        return ok_status();
    }

private:
    using Target = StoredFile::Target;
    using Finish = std::function<void(const TreeEntry& made)>;  // sets the attributes

    // Each unfinished entry owns its directory, so the last one gives it its attributes.
    struct Directory {
        Directory(TreeCopy& owner,
                  std::shared_ptr<Directory> above,
                  TreeEntry original,
                  TreeEntry copy,
                  bool was_absent)
            : tree(owner),
              parent(std::move(above)),
              source(std::move(original)),
              made(std::move(copy)),
              is_new(was_absent) {}
        Directory(const Directory&) = delete;
        Directory& operator=(const Directory&) = delete;
        ~Directory() {
            if (gets_attributes) tree.report(made.path, tree.finish_entry(source, made, is_new));
        }

        TreeCopy& tree;
        const std::shared_ptr<Directory> parent;
        const TreeEntry source, made;
        const bool is_new;
        bool gets_attributes = true;
    };
    using DirectoryPtr = std::shared_ptr<Directory>;

    // Marks an error as one of the source, since it is reported under the target's path.
    template <typename T>
    static Result<T> reading(const std::string& path, Result<T> result) {
        if (result) return result;
        return result.status().with_context("cannot read " + path);
    }

    void report(const std::string& path, const Status& status) {
        if (!status.is_ok()) observer_.failed(path, status);
    }

    // `counted` is the offset up to which the observer was told, perhaps in an earlier attempt.
    Result<uint64_t> read_data(const TreeEntry& source, const DataSink& sink, uint64_t* counted) {
        const auto count = [&](uint64_t offset, View data) {
            if (offset + data.size() <= *counted) return;
            const uint64_t from = std::max(offset, *counted);
            observer_.copied(from - *counted, data.subspan(from - offset));
            *counted = offset + data.size();
        };
        Status written;
        const auto size = from_.read(source, [&](uint64_t offset, const Buffer& data) {
            count(offset, data.view());
            written =
                source.is_sparse() ? write_nonzero_blocks(sink, offset, data) : sink(offset, data);
            return written;
        });
        LFS_TRY(written);
        if (size) count(*size, {});
        return reading(source.path, size);
    }

    // Files in flight take space from each other, so one that finds none gets another try alone.
    Status store_among_others(const TreePath& place, StoredFile file) {
        std::shared_lock together(storing_);
        file.is_alone = false;
        Status stored = to_.store(place, file);
        if (stored.code() != Errc::nospc && stored.code() != Errc::dquot) return stored;
        together.unlock();
        const std::unique_lock alone(storing_);
        file.is_alone = true;
        return to_.store(place, file);
    }

    Status copy_data(const TreeEntry& source,
                     const TreePath& place,
                     Target target,
                     const Finish& finish) {
        LFS_TRY(from_.check_readable(source).with_context("cannot read " + source.path));
        const bool is_single = target == Target::unknown;
        bool is_finished = false;
        uint64_t counted = 0;
        const StoredFile file{
            .target = target,
            .like = is_single ? source.attr : as_private(source),
            .source = [&](const DataSink& sink) { return read_data(source, sink, &counted); },
            .before_naming =
                [&](const TreeEntry& staged) {
                    finish(staged);
                    is_finished = true;
                },
            .origin = source.path};
        LFS_TRY(is_single ? to_.store(place, file) : store_among_others(place, file));
        observer_.file_done();
        if (is_finished) return ok_status();
        LFS_ASSIGN(const TreeEntry made, to_.find(place, false));
        finish(made);
        return ok_status();
    }

    static client::SetAttrs times_of(const TreeEntry& source) {
        client::SetAttrs times;
        times.atime = source.attr.atime;
        times.mtime = source.attr.mtime;
        return times;
    }

    Status copy_single_file(const TreeEntry& source, const std::string& path) {
        Status dated;
        LFS_TRY(copy_data(source, {path}, Target::unknown, [&](const TreeEntry& made) {
            if (S_ISREG(made.attr.mode)) dated = to_.change(made, times_of(source));
        }));
        return is_denied(dated) ? ok_status() : dated;
    }

    void copy_children(const DirectoryPtr& directory, WorkerPool& workers) {
        const Result<std::vector<std::string>> names = from_.list(directory->source);
        if (!names) return observer_.failed(directory->source.path, names.status());
        for (const std::string& name : *names)
            report(below(directory->made.path, name), start_entry(directory, name, workers));
    }

    Status start_entry(const DirectoryPtr& parent, const std::string& name, WorkerPool& workers) {
        const TreePath from = place_in(parent->source, name), to = place_in(parent->made, name);
        if (to.path.size() >= kMaxPathBytes) return Status(Errc::nametoolong);
        LFS_ASSIGN(const TreeEntry source, reading(from.path, from_.find(from, false)));
        if (source.attr.ino == top_.attr.ino) {
            // The workers may change its time between any two lookups.
            LFS_ASSIGN(const TreeEntry top, to_.find({top_.path}, true));
            LFS_ASSIGN(const TreeEntry later, reading(from.path, from_.find(from, false)));
            if (source.attr.ctime_ns <= top.attr.ctime_ns &&
                top.attr.ctime_ns <= later.attr.ctime_ns)
                return Status(Errc::inval, "cannot copy a directory into itself");
        }
        if (S_ISDIR(source.attr.mode)) {
            LFS_ASSIGN(const std::optional<TreeEntry> old, find_old(*parent, source, to));
            LFS_ASSIGN(const TreeEntry made, old ? *old : to_.make(to, as_private(source), ""));
            copy_children(std::make_shared<Directory>(*this, parent, source, made, !old), workers);
        } else if (has_other_names(source) || source.attr.size > kSmallFileBytes) {
            return copy_entry(*parent, source, to);
        } else {
            workers.run([=, this] { report(to.path, copy_entry(*parent, source, to)); });
        }
        return ok_status();
    }

    Result<std::optional<TreeEntry>> find_old(const Directory& parent,
                                              const TreeEntry& source,
                                              const TreePath& place) {
        const Result<TreeEntry> old =
            parent.is_new ? Result<TreeEntry>(Errc::noent) : to_.find(place, false);
        if (old.code() == Errc::noent) return std::optional<TreeEntry>();
        LFS_TRY(old);
        if (S_ISDIR(old->attr.mode) == S_ISDIR(source.attr.mode)) return std::optional(*old);
        return Status(S_ISDIR(source.attr.mode) ? Errc::notdir : Errc::isdir);
    }

    // Anything but a directory. An error of its attributes leaves the entry in place.
    Status copy_entry(const Directory& parent, const TreeEntry& source, const TreePath& place) {
        LFS_ASSIGN(const std::optional<TreeEntry> old, find_old(parent, source, place));
        const TreeEntry* linked = earlier_copy(source);
        if (old && linked && linked->attr.ino == old->attr.ino) return ok_status();
        Status kept;
        const Finish finish = [&](const TreeEntry& made) {
            kept = finish_entry(source, made, !old);
        };
        if (!old) {
            LFS_TRY(create(source, place, finish));
        } else if (S_ISREG(source.attr.mode) && S_ISREG(old->attr.mode) && old->attr.nlink == 1 &&
                   !linked) {
            LFS_TRY(copy_data(source, place, Target::regular, finish));
        } else {
            LFS_TRY(replace(source, place, finish));
        }
        if (has_other_names(source) && !earlier_copy(source)) {
            LFS_ASSIGN(const TreeEntry made, to_.find(place, false));
            copies_[{source.file_system, source.attr.ino}] = made;
        }
        return kept;
    }

    Status finish_entry(const TreeEntry& source, const TreeEntry& made, bool is_new) {
        const Status kept = copy_attributes(source, made);
        return !is_new && kept.code() == Errc::perm ? ok_status() : kept;  // it is another user's
    }

    const TreeEntry* earlier_copy(const TreeEntry& source) const {
        if (!has_other_names(source)) return nullptr;
        const auto found = copies_.find({source.file_system, source.attr.ino});
        return found == copies_.end() ? nullptr : &found->second;
    }

    // A copy stays private until it has its owner.
    static client::Attr as_private(const TreeEntry& source) {
        client::Attr like = source.attr;
        like.mode = (like.mode & S_IFMT) | (S_ISDIR(like.mode) ? 0700U : 0600U);
        return like;
    }

    Status create(const TreeEntry& source, const TreePath& place, const Finish& finish) {
        if (const TreeEntry* linked = earlier_copy(source)) {
            Status status = to_.link(*linked, place);
            // A quota boundary or the kind of file system can forbid hard links.
            if (status.code() != Errc::xdev && !is_denied(status)) return status;
            copies_.erase({source.file_system, source.attr.ino});
        }
        if (S_ISREG(source.attr.mode)) return copy_data(source, place, Target::absent, finish);
        std::string target;
        if (S_ISLNK(source.attr.mode)) {
            LFS_ASSIGN(target, reading(source.path, from_.read_link(source)));
        }
        LFS_ASSIGN(const TreeEntry made, to_.make(place, as_private(source), target));
        finish(made);
        return ok_status();
    }

    Status replace(const TreeEntry& source, const TreePath& place, const Finish& finish) {
        const TreePath temporary{temporary_beside(place.path), place.directory};
        LFS_TRY(create(source, temporary, finish));
        Status renamed = to_.rename(temporary, place);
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
    TreeEntry top_;  // of the target
    // Of files with several names, which only the walking thread copies.
    std::map<std::pair<uint64_t, InodeId>, TreeEntry> copies_;
    std::shared_mutex storing_;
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
