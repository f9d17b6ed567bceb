// SPDX-License-Identifier: Apache-2.0
// Recognises data directories of release dbbb53f, which can only be migrated (docs/MIGRATION.md).
// thread-safe.
#pragma once

#include <string>
#include <vector>

#include "common/env/file_system.h"

namespace lumeofs {

// Returns Errc::config if a metad or chunkd of that release wrote any of `data_dirs`. Read-only.
// Call it before loading keys, which that release did not have, and before opening a directory:
// recovery would treat the old files as damaged.
Status refuse_legacy_data(FileSystem& fs, const std::vector<std::string>& data_dirs);

}  // namespace lumeofs
