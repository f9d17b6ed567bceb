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
    const wire::MutationOpUnion& op = mutation.op;
    bool too_long = false;
    switch (op.type) {
        case wire::MutationOp::Touch:
            too_long = op.AsTouch()->inodes.size() > kMaxTouchedPerRequest;
            break;
        case wire::MutationOp::CommitWrite: {
            const wire::CommitWriteT& commit = *op.AsCommitWrite();
            too_long =
                std::max(commit.written.size(), commit.blocks.size()) > kMaxWrittenPerCommit &&
                !planted_bug("ns.commands_unbounded");
            break;
        }
        case wire::MutationOp::Make:
        case wire::MutationOp::Link:
        case wire::MutationOp::Unlink:
        case wire::MutationOp::Rename:
        case wire::MutationOp::SetAttr:
        case wire::MutationOp::SetXattr:
        case wire::MutationOp::RemoveXattr:
        case wire::MutationOp::WriteInline:
        case wire::MutationOp::Allocate:
        case wire::MutationOp::PunchChunks:
        case wire::MutationOp::NONE: break;
    }
    return too_long ? Errc::toobig : Errc::ok;
}

}  // namespace lumeofs::metad
