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

// For a planned change of attributes: the leader neither refuses it under the export's `ids`, which
// may be null, nor clears a setgid bit for this caller (N4).
bool applies_as_planned(const wire::MutationOpUnion& op,
                        const Attr& was,
                        const Caller& caller,
                        const wire::IdMap* ids);

// The attributes that apply will give the new inode.
Attr newborn(const Attr& parent, const wire::MakeT& op, const wire::LoggedOpT& logged);

}  // namespace lumeofs::client
