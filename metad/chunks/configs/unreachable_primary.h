// SPDX-License-Identifier: Apache-2.0
// Replaces a primary that sends heartbeats but accepts no connections.
// single-thread: the metad loop.
#pragma once

#include <optional>

#include "metad/chunks/state/chunkds.h"

namespace lumeofs::metad {

// The primary keeps its lease, so the change removes it: that takes effect only once it has stopped
// serving [3]. Nothing if the primary is reachable, or the others are too few to accept writes.
std::optional<wire::ConfigChangeT> without_unreachable_primary(const Chunkds& chunkds,
                                                               const ChunkRow& row);

}  // namespace lumeofs::metad
