// SPDX-License-Identifier: Apache-2.0
// The state that waiting writes, the status report and TrashKeeper share. Plain values.
#pragma once

#include <map>
#include <optional>

#include "common/base/ids.h"
#include "common/base/limits.h"

namespace lumeofs::metad {

struct SpacePressure {
    struct Freeing {  // a wait for the chunkds to report deletions
        Nanos progress_at = 0, seen_at = 0;
        uint64_t used_bytes = 0;  // at progress_at
    };
    std::optional<Freeing> freeing;
    std::map<ChunkId, Freeing> writes;  // the waits of writes, by chunk; none: for a new one
    std::optional<Nanos> freed_at;      // when deletions were last seen pending
    std::map<ChunkId, Nanos> doubted;   // reported as full since then, unlike in the heartbeats
    bool requested = false;             // a write waits for the trash to be purged
    uint64_t purged_inodes = 0;         // early; reset a day after the last one
};

}  // namespace lumeofs::metad
