// SPDX-License-Identifier: Apache-2.0
// PURE: may a change be answered from memory, and what does it do then? Only the plain cases may.
// The leader decides the others, with all its rules and errors.
#pragma once

#include <optional>

#include "client/names/name_cache.h"
#include "client/names/name_log.h"

namespace lumeofs::client {

struct LogPlan {
    std::vector<std::pair<InodeId, NameLog::Effect>> touched;  // that are there already
    InodeId subject;  // whose attributes answer; 0: of what is made
    InodeId victim;   // loses a name
};

std::optional<LogPlan> plan_change(const NameCache& cache, const wire::MutationOpUnion& op);

}  // namespace lumeofs::client
