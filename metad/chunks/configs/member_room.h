// SPDX-License-Identifier: Apache-2.0
// Members of chunks that have no room left [20]. They have all that was acknowledged, and are not
// to blame: they go only if enough others are well, else one more is filled first, on a node with
// room. One full chunkd is nothing that a program hears of while min_write_replicas others have
// room. The copy that is left there is housekeeper's: written off when there are enough others.
// single-thread: the metad loop.
#pragma once

#include <optional>
#include <vector>

#include "metad/chunks/state/chunkds.h"

namespace lumeofs::metad {

// The node for the next copy of the chunk: none whose old copy lies on a full disk.
std::optional<NodeId> next_home(Chunkds& chunkds, const ChunkRow& row);
// The same with the result of Leader::candidates(), for many chunks in one task.
std::optional<NodeId> next_home(Chunkds& chunkds,
                                const ChunkRow& row,
                                const std::vector<Candidate>& candidates);

struct RoomMade {
    std::optional<wire::ConfigChangeT>
        change;         // none: a joiner is being filled, or nobody has room
    bool wait = false;  // a node that may have room is expected back
};
RoomMade make_room(Chunkds& chunkds, const ChunkRow& row, const std::vector<uint64_t>& full);

// The chunk has too few members to take writes, and all other nodes are full. A node that is only
// offline counts: ENOSPC would discard buffered data that its return can save.
bool lacks_space_for_repair(const Chunkds& chunkds, const ChunkRow& row);

}  // namespace lumeofs::metad
