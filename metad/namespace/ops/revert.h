// SPDX-License-Identifier: Apache-2.0
// The commands of a snapshot rollback (metad/jobs/snapshots/rollback_run.h).
//
// From format 2 on the leader may change names without a session, using the clients' operations.
// Its Clone reverts a whole inode: `to` gets the data, extended attributes, owner, mode, flags and
// times that `from` has in `snapshot`. Chunks are shared whatever the policies and byte quotas are.
// A large inode takes several commands: while a reply has `more`, its `changes` is the next
// `from_offset`. Only pieces that differ change, and the file is valid after each command.
//
// From format 5 on, its Make with `revert` creates an inode as `from` is in `snapshot`, with the
// policy, quota and trash time that `from` had last. A name never appears before its contents: a
// file that takes several commands is an orphan until the last, and each passes it in `revert.to`.
// A file that is reverted in place has InodeFlags::kDataPending while it is a mix of both versions.
//
// From format 3 on a client's Clone with `replaces` does the same for the data alone. Between its
// commands the target has InodeFlags::kDataPending, so nobody opens a mix of both versions.
// single-thread: the metad loop.
#pragma once

#include "metad/namespace/ops/op.h"

namespace lumeofs::metad {

bool is_rollback_step(Tables& t, const wire::MutationT& mutation);
Reply revert_inode(OpContext& ctx, const wire::CloneT& op);
// The caller has checked that the name can be made.
Reply recreate_inode(OpContext& ctx, const wire::MakeT& op, InodeRow& parent);
// Returns the next `from_offset`, if any. The caller checks the request, and saves `to`.
std::optional<uint64_t> replace_contents(OpContext& ctx,
                                         const wire::CloneT& op,
                                         const InodeRow& from,
                                         InodeRow& to);

}  // namespace lumeofs::metad
