// SPDX-License-Identifier: Apache-2.0
// Checks a directory before a running chunkd takes it as a disk. Blocking; for a worker.
#pragma once

#include <set>

#include "chunkd/service/identity.h"
#include "common/env/encryption_gate.h"
#include "common/env/own_file_system.h"

namespace lumeofs::chunkd {

struct DiskCandidate {
    enum class Contents : uint8_t { any, empty, used };

    std::string dir;
    Contents expected = Contents::any;
    bool anyway = false;  // it need not have its own file system
    FileSystemsInUse file_systems = {};
    std::set<std::string> removed_uuids = {};
};

Result<bool> holds_store(FileSystem& fs, const std::string& dir);
// Creates the directory if all else is in order. Errc::acces: only that has failed.
Status check_candidate(FileSystem& fs,
                       EncryptionGate& encryption,
                       const NodeIdentity& identity,
                       const DiskCandidate& disk);

}  // namespace lumeofs::chunkd
