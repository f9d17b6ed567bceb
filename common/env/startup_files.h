// SPDX-License-Identifier: Apache-2.0
// A FileSystem that limits how long a starting daemon waits for a hung disk.
//
// Until end_startup(), each call below one of the given directories runs on a thread. If it does
// not return within the limit, it fails with Errc::io, and so does every later call below that
// directory. Locks below such a directory are held until this object is destroyed and no call
// hangs, so that nobody opens a disk while a write can still land. Thread-safe.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "common/env/encryption_detection.h"
#include "common/env/file_system.h"
#include "common/env/io_workers.h"

namespace lumeofs {

class StartupFiles final : public FileSystem {
public:
    // Long enough for a disk to spin up. Syncs and changes of allocation get four times as long.
    static constexpr Nanos kLimit = 30 * kSecond;

    StartupFiles(FileSystem& below, const std::vector<std::string>& dirs, Nanos limit = kLimit);
    ~StartupFiles() override;
    void end_startup();
    Result<Encryption> encryption(const std::string& dir);  // detect_encryption, with the limit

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

private:
    struct Disk;
    class LimitedFile;

    std::shared_ptr<Disk> disk_of(const std::string& path) const;  // null: none of the directories
    template <typename Call>
    auto run(const std::string& path, Call call) -> decltype(call());

    FileSystem& below_;
    std::vector<std::shared_ptr<Disk>> disks_;
};

}  // namespace lumeofs
