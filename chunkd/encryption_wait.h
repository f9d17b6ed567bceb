// SPDX-License-Identifier: Apache-2.0
// The wait of a starting chunkd for an encrypted disk. Blocking; single-thread: main.
#pragma once

#include <memory>

#include "chunkd/config.h"
#include "common/env/encryption_gate.h"
#include "common/env/startup_files.h"

namespace lumeofs::chunkd {

// Returns the server's gate once a disk passes it. The others count as missing until they do.
// `files` must outlive the gate. intr: a signal has ended the wait.
Result<std::shared_ptr<EncryptionGate>> await_encryption(const ChunkdConfig& config,
                                                         StartupFiles& files);

}  // namespace lumeofs::chunkd
