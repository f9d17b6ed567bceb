// SPDX-License-Identifier: Apache-2.0
// Checks a directory before a running chunkd takes it as a disk. Blocking; for a worker.
#pragma once

#include <map>

#include "chunkd/service/identity.h"

namespace lumeofs::chunkd {

struct DiskCandidate {
    enum class Contents : uint8_t { any, empty, used };

    std::string dir;
    Contents expected = Contents::any;
    bool anyway = false;                                // it need not have its own file system
    std::map<uint64_t, std::string> file_systems = {};  // of the disks in use, with their paths
};

Result<bool> holds_store(FileSystem& fs, const std::string& dir);
// Creates the directory if all else is in order. Errc::acces: only that has failed.
Status check_candidate(FileSystem& fs, const NodeIdentity& identity, const DiskCandidate& disk);

}  // namespace lumeofs::chunkd
