// SPDX-License-Identifier: Apache-2.0
// Gathers the facts from the memory of a leadership. Reads a few hundred rows at most.
// single-thread: the metad loop.
#pragma once

#include "metad/admin/health/facts.h"
#include "metad/admin/health/file_finder.h"
#include "metad/jobs/restore/review.h"
#include "metad/service/metad_service.h"

namespace lumeofs::metad {

// `repair_due_since`: when a count last found nothing that repair could do.
Facts gather(const LeaderParts& at,
             const ChunkCount& count,
             const std::map<std::string, Seen>& seen,
             Nanos repair_due_since,
             DamagedFiles& damaged);
std::optional<MirrorFacts> mirror_facts(const LeaderParts& at);  // mirror_health.cc
std::string volume_of(const Leader& leader);                     // its name
// Chunks that repair cannot help now, by the reason.
std::vector<std::pair<std::string, uint64_t>> blocked_repairs(const ChunkCount& count);
std::string client_name(ClusterReads& state, SessionId session);  // "web1:/mnt"
NewerFiles gather_newer(const Review& review, StateMachine& state);

}  // namespace lumeofs::metad
