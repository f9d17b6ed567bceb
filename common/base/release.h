// SPDX-License-Identifier: Apache-2.0
// The release of this program, and the formats of a cluster in which it can work.
//
// The FORMAT of a cluster is one replicated number. It says which commands the log may hold, and
// what may be written to disks. Invariant: nothing is written that a program of the cluster's
// format cannot read. So each node can go back to the release before until the format rises, and it
// rises only when all nodes can work in the new one (metad/admin/health). It never falls.
// Format 0 is that of a cluster in which none is recorded.
//
// A release RUNS IN its oldest to its newest format, and OPENS all earlier ones too. A leader
// raises such a format before it serves (metad/service/format_raise.h), and a chunkd waits for it.
// Pure.
#pragma once

#include <cstdint>
#include <string>

#include "common/base/status.h"

namespace lumeofs {

// metad/namespace/apply/format.h says what each format brings. The range includes the newest format
// of the previous release.
inline constexpr uint32_t kOldestFormat = 4;
inline constexpr uint32_t kNewestFormat = 5;

// A start writes these revisions before it knows the format: they are those of format 0.
inline constexpr int kDatabaseRevisionAtStart = 12;
inline constexpr uint32_t kDiskRevisionAtStart = 5;

struct Release {
    std::string name;
    uint32_t oldest_format = 0;
    uint32_t newest_format = 0;

    // Whether it runs in that format, and whether it opens it. Errc::config names the missing step.
    Status check_format(uint64_t format) const;
    Status check_opens(uint64_t format) const {
        return format < oldest_format ? ok_status() : check_format(format);
    }
};

// Alone in own_release.cc: tests/system/upgrade links another one in its place.
const Release& own_release();

}  // namespace lumeofs
