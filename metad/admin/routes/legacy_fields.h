// SPDX-License-Identifier: Apache-2.0
// JSON keys of the first release that newer keys have superseded. Scripts still read them, so
// they keep their original types (IDs are numbers) and are merged into the current responses.
#pragma once

#include "metad/admin/health/facts.h"
#include "metad/service/leader.h"

namespace lumeofs::metad {

// Totals cover one volume, and include the root directory and the trash.
Json legacy_status_fields(const Leader& leader, const Facts& facts);
Json legacy_chunkd_fields(const Facts& facts, const ChunkdFacts& node);
Json legacy_chunk_fields(const Leader& leader, const ChunkRow& row);
Json legacy_member_fields(const ConsensusStatus::Member& member);
// The leader's own Raft state, for "raft" in the cluster status.
Json legacy_leader_fields(const Leader& leader);

}  // namespace lumeofs::metad
