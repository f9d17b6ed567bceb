// SPDX-License-Identifier: Apache-2.0
// The release of this program, and the formats of a cluster in which it can work.
//
// The FORMAT of a cluster is one replicated number. It says which commands the log may hold, and
// what may be written to disks. Invariant: nothing is written that a program of the cluster's
// format cannot read. So each node can go back to the release before until the format rises, and it
// rises only when all nodes can work in the new one (metad/admin/health). It never falls.
// Format 0 is that of a cluster in which none is recorded.
// Pure.
#pragma once

#include <cstdint>
#include <string>

#include "common/base/status.h"

namespace lumeofs {

// metad/namespace/apply/format.h says what each format brings. The range includes the newest format
// of the previous release.
inline constexpr uint32_t kOldestFormat = 0;
inline constexpr uint32_t kNewestFormat = 5;

// A start writes these revisions before it knows the format: they are those of kOldestFormat.
inline constexpr int kDatabaseRevisionAtStart = 12;
inline constexpr uint32_t kDiskRevisionAtStart = 5;

struct Release {
    std::string name;
    uint32_t oldest_format = 0;
    uint32_t newest_format = 0;

    // Errc::config names the step that is missing.
    Status check_format(uint64_t format) const;
};

// Alone in own_release.cc: tests/system/upgrade links another one in its place.
const Release& own_release();

}  // namespace lumeofs
