// SPDX-License-Identifier: Apache-2.0
// GuardedFiles: a FileSystem that changes a locked directory only while its path still leads to
// the directory that was locked.
//
// A daemon can start on an empty mount point, and its disk be mounted over it later. Its paths
// then name the files of that disk, which it has neither read nor locked. From then on, opening
// for writing, renaming and removing fail with Errc::io, so the disk stays as it is.
// replace_file() has no race with a mount, because its last step needs the file of its first.
// The directories are identified with stat(2), so `below` must be the real file system.
// Thread-safe.
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

#include "common/env/file_system.h"

namespace lumeofs {

class GuardedFiles final : public FileSystem {
public:
    // A lock guards the directory that it is in, or else all of `top` if it lies below that.
    explicit GuardedFiles(FileSystem& below, std::string top = "")
        : below_(below), top_(std::move(top)) {}

    // The error that a change would get in any of the guarded directories.
    Status check_all();
    // A check has found another directory at a guarded path. The daemon should start again on it.
    bool was_replaced() const { return was_replaced_; }

    Result<std::unique_ptr<File>> open(const std::string& path,
                                       const OpenOptions& options) override;
    Status make_dirs(const std::string& path) override { return below_.make_dirs(path); }
    Result<std::vector<std::string>> list(const std::string& dir) override {
        return below_.list(dir);
    }
    Result<bool> exists(const std::string& path) override { return below_.exists(path); }
    Status rename(const std::string& from, const std::string& to) override;
    Status remove(const std::string& path) override;
    Status sync_dir(const std::string& dir) override { return below_.sync_dir(dir); }
    Result<DiskSpace> space(const std::string& dir) override { return below_.space(dir); }
    Result<std::unique_ptr<FileLock>> lock(const std::string& path) override;
    std::unique_ptr<IoWorkers> make_workers(Loop& loop, const std::string& dir) override;

private:
    struct Guard;
    std::vector<std::shared_ptr<const Guard>> guards();  // those whose lock is held
    Status check(const Guard& guard);
    Status check_change(const std::string& path);

    FileSystem& below_;
    const std::string top_;
    std::mutex mutex_;                                          // of guards_
    std::map<std::string, std::weak_ptr<const Guard>> guards_;  // by directory
    std::atomic<bool> was_replaced_ = false;
};

// Adds the likely causes to an error that says that a data directory cannot be written.
Status explain_unwritable(const Status& error);

}  // namespace lumeofs
