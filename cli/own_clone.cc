// SPDX-License-Identifier: Apache-2.0
#include "cli/own_clone.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <mutex>

#include "cli/interrupt.h"
#include "cli/local_file.h"
#include "cli/transfer.h"
#include "cli/transfer_report.h"
#include "cli/tree_copy.h"
#include "common/admin/mount_clone.h"
#include "common/env/daemon.h"
#include "common/env/mount_table.h"

namespace lumeofs::cli {
namespace {

using Cloned = client::RemoteFs::Cloned;

Status prepare_for_clone(const OpenFile& file) {
    if (ioctl(file.fd, kPrepareCloneCommand) == 0) return ok_status();
    if (errno == ENODATA)
        return Status(Errc::io, "the source has lost data; write it anew, or `touch` it");
    if (errno != ENOTTY) return system_error(errno);
    return Status(Errc::conflict, "the mount is of an older release; see `lumeofs upgrade mount`");
}

// Returns the length of the part that is shared, which begins the file. An appending writer is not
// chased.
Result<off_t> share_chunks(const OpenFile& from, const OpenFile& to, off_t size) {
    constexpr size_t kStep = 16 * kChunkSize;
    LFS_TRY(prepare_for_clone(to));
    off_t read = 0, written = 0;
    for (ssize_t step = 1; step > 0 && read < size;) {
        step = copy_file_range(from.fd, &read, to.fd, &written, kStep, 0);
        LFS_TRY(system_status(step));
    }
    // Last, so that it also finds a loss during the sharing.
    LFS_TRY(prepare_for_clone(from));
    return written;
}

Result<Cloned> clone_contents(const std::string& origin, const OpenFile& to, int open_flags) {
    // A FIFO may have taken the name.
    const OpenFile from(open(origin.c_str(), O_RDONLY | O_NONBLOCK | O_CLOEXEC | open_flags));
    LFS_TRY(system_status(from.fd).with_context("cannot read " + origin));
    struct stat before = {}, after = {}, target = {};
    LFS_TRY(system_status(fstat(from.fd, &before)));
    LFS_TRY(system_status(fstat(to.fd, &target)));
    if (!S_ISREG(before.st_mode)) return Status(Errc::inval, origin + " is not a regular file");
    // A tree may contain other mounts.
    LFS_ASSIGN(
        const off_t shared,
        before.st_dev == target.st_dev ? share_chunks(from, to, before.st_size) : Result<off_t>(0));
    off_t size = shared;
    if (shared == 0 || shared < before.st_size) {
        const bool is_sparse = before.st_blocks * 512 < before.st_size;
        const DataSource rest = [&](const DataSink& sink) {
            return read_descriptor(from.fd, is_sparse, sink, shared);
        };
        LFS_ASSIGN(size, write_sparse(to.fd, rest));
    }
    LFS_TRY(system_status(fstat(from.fd, &after)));
    Cloned cloned{static_cast<uint64_t>(size), static_cast<uint64_t>(shared)};
    if (after.st_size != before.st_size || after.st_mtim.tv_sec != before.st_mtim.tv_sec ||
        after.st_mtim.tv_nsec != before.st_mtim.tv_nsec)
        cloned.snapshot_refusal = Status(Errc::perm, "only root may take a snapshot");
    return cloned;
}

Result<Cloned> clone_own_file(const TreeEntry& source, const std::string& path) {
    StagedFile staged;
    LFS_TRY(staged.create_beside(path, source.attr.mode & 0777));
    LFS_ASSIGN(const Cloned cloned, clone_contents(source.path, staged, 0));
    LFS_TRY(staged.publish_new(path));
    return cloned;
}

// The copies of read-only directories are opened up first.
void remove_unfinished(const std::filesystem::path& top) {
    namespace files = std::filesystem;
    std::error_code error;
    files::remove_all(top, error);
    if (error != std::errc::permission_denied) return;
    const auto open_up = [&error](const files::path& path) {
        if (files::is_directory(files::symlink_status(path, error)))
            ignore(system_status(fchmodat(AT_FDCWD, path.c_str(), 0700, AT_SYMLINK_NOFOLLOW)),
                   "the error of the clone says more");
    };
    open_up(top);
    for (files::recursive_directory_iterator it(top, error), end; it != end; it.increment(error))
        open_up(it->path());
    files::remove_all(top, error);
}

class OwnTreeClone final : public CopyObserver {
public:
    Result<Cloned> run(const TreeEntry& source, const std::string& path) {
        hidden_ = format("{}.clone-{}", path.substr(0, path.rfind('/') + 1), system_random());
        const auto tree = local_tree(std::bind_front(&OwnTreeClone::add_file, this));
        catch_interrupt();
        copy_tree(*tree, source, *tree, hidden_, *this);
        if (failure_.is_ok()) {
            failure_ = system_status(
                renameat2(AT_FDCWD, hidden_.c_str(), AT_FDCWD, path.c_str(), RENAME_NOREPLACE));
        }
        if (!failure_.is_ok()) remove_unfinished(hidden_);
        release_interrupt();
        if (!failure_.is_ok()) return failure_;
        return total_;
    }

    void copied(uint64_t /*hole*/, View /*data*/) override {}
    void file_done() override {}
    void failed(const std::string& path, const Status& why) override {
        const std::lock_guard lock(mutex_);
        if (!failure_.is_ok()) return;
        const std::string name = path.starts_with(hidden_)
                                     ? path.substr(std::min(path.size(), hidden_.size() + 1))
                                     : "cannot read " + path;
        failure_ = name.empty() ? why : why.with_context(name);
    }

private:
    Status add_file(const std::string& origin, const std::string& path, uint32_t mode) {
        if (is_interrupted()) return Status(Errc::canceled);
        if (const std::lock_guard lock(mutex_); !failure_.is_ok()) return failure_;
        const OpenFile to(open(path.c_str(), O_CREAT | O_EXCL | O_WRONLY | O_CLOEXEC, mode));
        LFS_TRY(system_status(to.fd));
        const Result<Cloned> cloned = clone_contents(origin, to, O_NOFOLLOW);
        if (Status status = cloned ? to.flush() : cloned.status(); !status.is_ok()) {
            unlink(path.c_str());  // for the next attempt
            return status;
        }
        const std::lock_guard lock(mutex_);
        total_.bytes += cloned->bytes;
        total_.shared += cloned->shared;
        if (total_.snapshot_refusal.is_ok()) total_.snapshot_refusal = cloned->snapshot_refusal;
        return ok_status();
    }

    std::string hidden_;
    std::mutex mutex_;
    Status failure_;  // the first
    Cloned total_;
};

Result<int> clone_as_user(Call& call) {
    const auto host = local_tree();
    const std::string origin = call["remote"].text();
    std::string path = call["clone"].text();
    if (origin.empty() || path.empty()) return Status(Errc::inval, "a path is empty");
    const Result<TreeEntry> source = host->find({origin}, true);
    if (!source) return source.status().with_context(origin);
    const auto is_its_mount = [&](const HostMount& mount) {
        return mount.device == source->file_system && mount.type == kMountType;
    };
    if (std::ranges::none_of(read_mount_table(), is_its_mount))
        return Status(Errc::inval, origin + " is not in a LumeoFS mount");
    const bool is_tree = S_ISDIR(source->attr.mode) && call["recursive"].flag();
    if (!S_ISREG(source->attr.mode) && !is_tree)
        return Status(Errc::inval, origin + " is not a regular file; a directory needs -r");
    if (const auto there = host->find({path}, true); there && S_ISDIR(there->attr.mode))
        path = below(path, name_of_copy(call));
    while (is_tree && path.ends_with('/')) path.pop_back();
    if (host->find({path}, false)) return Status(Errc::exist, path + " already exists");
    const auto directory = host->find({path.substr(0, path.rfind('/') + 1) + "."}, true);
    if (!directory) return directory.status().with_context(path);
    if (directory->file_system != source->file_system)
        return Status(Errc::inval, path + " is not in the same mount as " + origin);
    const Result<Cloned> cloned =
        is_tree ? OwnTreeClone().run(*source, path) : clone_own_file(*source, path);
    if (!cloned) return cloned.status().with_context(path);
    return tell_of_clone(call, *cloned, path);
}

}  // namespace

int clone_through_mount(Call& call) {
    const Result<int> result = clone_as_user(call);
    return result ? *result : call.complain(api_error(500, "failed", words_of(result.status())));
}

}  // namespace lumeofs::cli
