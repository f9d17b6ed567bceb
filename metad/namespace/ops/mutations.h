// SPDX-License-Identifier: Apache-2.0
// The list of mutations. Each has a file in this folder, which ends with its rules; op.h says what
// an operation may do. The client needs to know what one touches, so that is in
// common/wire/footprint.cc.
#pragma once

#include "common/wire/bounds.h"
#include "metad/namespace/changes/changes.h"
#include "metad/namespace/ops/op.h"
#include "metad/namespace/reads/state_reads.h"

namespace lumeofs::metad {

struct MutationRules {
    Reply (*apply)(OpContext&, const wire::MutationOpUnion&);
    // It would make the database grow, and is refused where the metads' disks are full.
    bool (*grows)(FileReads&, const wire::MutationT&);
    // A list of it is longer than any client of ours makes it. Names, targets, values and counts
    // are bounded by `apply`, which has its own errors.
    bool (*too_long)(const wire::MutationOpUnion&);
    bool of_administrators = false;  // the leader may propose it without a session
};
inline bool always_grows(FileReads&, const wire::MutationT&) { return true; }
inline bool never_grows(FileReads&, const wire::MutationT&) { return false; }
inline bool has_no_list(const wire::MutationOpUnion&) { return false; }

extern const MutationRules kMake, kLink, kUnlink, kRename, kSetAttr, kSetXattr, kRemoveXattr,
    kWriteInline, kAllocate, kCommitWrite, kPunchChunks, kTouch, kClone, kMakeSnapshot,
    kRemoveSnapshot, kRenameSnapshot, kRestore, kPurge, kSetWriteFence, kMirrorStep;
extern const MutationRules kStartTreeJob, kCancelTreeJob, kTreeBatch, kChangeEntry, kClosed;

// Errc::rofs: the write fence is set, and this mutation does not pass it.
Errc check_write_fence(Tables& t, const wire::MutationT& mutation);

// Null: the request names no operation that we know.
inline const MutationRules* mutation_rules(const wire::MutationOpUnion& op) {
    switch (op.type) {
        case wire::MutationOp::Make: return &kMake;
        case wire::MutationOp::Link: return &kLink;
        case wire::MutationOp::Unlink: return &kUnlink;
        case wire::MutationOp::Rename: return &kRename;
        case wire::MutationOp::SetAttr: return &kSetAttr;
        case wire::MutationOp::SetXattr: return &kSetXattr;
        case wire::MutationOp::RemoveXattr: return &kRemoveXattr;
        case wire::MutationOp::WriteInline: return &kWriteInline;
        case wire::MutationOp::Allocate: return &kAllocate;
        case wire::MutationOp::CommitWrite: return &kCommitWrite;
        case wire::MutationOp::PunchChunks: return &kPunchChunks;
        case wire::MutationOp::Touch: return &kTouch;
        case wire::MutationOp::Clone: return &kClone;
        case wire::MutationOp::MakeSnapshot: return &kMakeSnapshot;
        case wire::MutationOp::RemoveSnapshot: return &kRemoveSnapshot;
        case wire::MutationOp::RenameSnapshot: return &kRenameSnapshot;
        case wire::MutationOp::Restore: return &kRestore;
        case wire::MutationOp::Purge: return &kPurge;
        case wire::MutationOp::SetWriteFence: return &kSetWriteFence;
        case wire::MutationOp::MirrorStep: return &kMirrorStep;
        case wire::MutationOp::StartTreeJob: return &kStartTreeJob;
        case wire::MutationOp::CancelTreeJob: return &kCancelTreeJob;
        case wire::MutationOp::TreeBatch: return &kTreeBatch;
        case wire::MutationOp::ChangeEntry: return &kChangeEntry;
        case wire::MutationOp::Closed: return &kClosed;
        case wire::MutationOp::NONE: break;
    }
    return nullptr;
}

}  // namespace lumeofs::metad
