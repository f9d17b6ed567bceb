// SPDX-License-Identifier: Apache-2.0
// Bounds of the lists in a request, for all operations.
#include "common/wire/bounds.h"
#include "common/base/planted_bug.h"
#include "metad/namespace/ops/op.h"

namespace lumeofs::metad {

// Names, targets, values and counts are bounded by their operations, which have their own errors.
Errc check_bounds(const wire::MutationT& mutation) {
    const auto* caller = mutation.caller.get();
    if (caller && caller->groups.size() > kMaxGroupsPerCaller) return Errc::toobig;
    const auto* touch = mutation.op.AsTouch();
    if (touch && touch->inodes.size() > kMaxTouchedPerRequest) return Errc::toobig;
    const auto* commit = mutation.op.AsCommitWrite();
    const bool long_list =
        commit && std::max(commit->written.size(), commit->blocks.size()) > kMaxWrittenPerCommit;
    return long_list && !planted_bug("ns.commands_unbounded") ? Errc::toobig : Errc::ok;
}

}  // namespace lumeofs::metad
