// SPDX-License-Identifier: Apache-2.0
// Commit: the request that makes a file's written changes visible, and what it covers.
//
// Each function marks the inode as committing, and its lease as releasing if the commit returns it.
// `covered` is the number of the last change that the commit includes. Guarded by the inode.
//
//   A11 A commit that ends the writes under a lease leaves the file as the lease's return would.
//       Nothing is sent to its chunks before the answer, and no earlier grant is used after it.
#pragma once

#include "client/inode/inode.h"

namespace lumeofs::client {

struct Commit {
    wire::CommitWriteT said;  // also if it goes as a WriteInline
    uint64_t covered = 0;
    bool partial = false;  // it precedes the commit of the data, so nothing is covered yet
    bool announces = false;
    SetAttrs gathered;
    InlineChange inline_change;
    Nanos sent_at = 0;
};

// The size, the times and the progress of the written chunks.
Commit begin_size_commit(Inode& inode, uint64_t covered, Nanos now);
// The changed bytes of a small file, as `request`.
Commit begin_inline_commit(Inode& inode, uint64_t covered, Nanos now, wire::WriteInlineT* request);
// Only the times and attributes, ahead of an overwrite.
Commit begin_announcement(Inode& inode);

// After a successful commit: its MetaReply.next_writes takes effect here too.
void follow_next_writes(Inode& inode, const wire::MetaReplyT& reply);

// An attribute that was set again since the commit was sent goes with the next one.
void drop_gathered(SetAttrs& gathered, const SetAttrs& sent);

}  // namespace lumeofs::client
