// SPDX-License-Identifier: Apache-2.0
// An entry of the queue of due chunks (due_queue.h). Plain values.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <utility>

#include "common/base/ids.h"
#include "common/base/limits.h"
#include "common/base/storage_class.h"

namespace lumeofs::metad {

// Why a chunk is queued. The numbers are stored.
enum class Due : uint8_t {
    none = 0,     // as a verdict: it leaves the queue
    changed = 1,  // it, its files or their policy
    // Its holders have yet to confirm its storage class:
    checking = 2,     // they probably have it there
    moving = 3,       // the class has changed
    evicting = 4,     // the same, early, because the old class is nearly full
    class_space = 5,  // the `misplaced` ones cannot, and no other server can replace them
    // It is not cold yet:
    cold = 6,     // until `at`
    cooling = 7,  // the same, and it will then change its class
    writers = 8,  // its file is open for writing, or a relative is not cold
    // It is to be erasure-coded, and waits for the Planner constant of the same name:
    turn = 9,
    copies = 10,
    nodes = 11,
    clones = 12,
    old_clones = 13,
    growing = 14,
    again = 15,
};
inline constexpr uint32_t kDueReasons = 16;

inline bool awaits_class(Due reason) {
    return reason >= Due::checking && reason <= Due::class_space;
}
inline bool is_timed(Due reason) { return reason == Due::cold || reason == Due::cooling; }

struct DueRow {
    ChunkId chunk = {};
    Due reason = Due::changed;
    Nanos at = 0;
    uint32_t misplaced = 0;  // one bit for each of ChunkRow::holders()
    uint64_t stamp = 0;      // the log index of its last mark
    StorageClass storage_class = {};
};

using DueCounts = std::map<std::pair<Due, StorageClass>, uint64_t>;  // none is 0

// Of the index of crowded chunks (crowding_index.h).
struct CrowdingSummary {
    uint64_t spreadable = 0, exposed = 0;
    uint64_t digest = 0;                    // of the zones and hosts that it is built for
    std::optional<ChunkId> walked_to = {};  // nothing: it is complete
};

}  // namespace lumeofs::metad
