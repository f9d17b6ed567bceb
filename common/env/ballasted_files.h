// SPDX-License-Identifier: Apache-2.0
// BallastedFiles: a FileSystem that goes on for a while where other programs have filled the
// disk. Space that the file system below refuses is taken from a ballast; the space of removed
// files goes there first.
//
// It is an allocation that is tried again here, before anything was promised, never a sync (I3).
// Thread-safe as the FileSystem below it.
#pragma once

#include <memory>
#include <mutex>
#include <string>
#include <vector>

#include "common/env/ballast.h"
#include "common/env/file_system.h"

namespace lumeofs {

class BallastedFiles final : public FileSystem {
public:
    // The ballast is the file `path`.
    BallastedFiles(FileSystem& below, const std::string& path)
        : below_(below), ballast_(below, path) {}

    // Before that nothing is taken from it.
    Status open_ballast();
    // It shall hold `bytes` from now on; what is missing is taken as far as there is room.
    Status fill(uint64_t bytes);
    uint64_t held() const;
    // For who writes by another way (SQLite) and was refused: room for `bytes`. False: there is no
    // more.
    bool make_room(uint64_t bytes);

    Result<std::unique_ptr<File>> open(const std::string& path,
                                       const OpenOptions& options) override;
    Status make_dirs(const std::string& path) override;
    Result<std::vector<std::string>> list(const std::string& dir) override;
    Result<bool> exists(const std::string& path) override;
    Status rename(const std::string& from, const std::string& to) override;
    Status remove(const std::string& path) override;
    Status sync_dir(const std::string& dir) override;
    Result<DiskSpace> space(const std::string& dir) override;
    Result<std::unique_ptr<FileLock>> lock(const std::string& path) override;
    std::unique_ptr<IoWorkers> make_workers(Loop& loop, const std::string& dir) override;

private:
    FileSystem& below_;
    mutable std::mutex mutex_;  // guards all below
    Ballast ballast_;
    uint64_t wanted_ = 0;
};

}  // namespace lumeofs
