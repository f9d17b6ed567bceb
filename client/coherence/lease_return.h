// SPDX-License-Identifier: Apache-2.0
// The request that returns a lease without a commit. single-thread: the loop.
#pragma once

#include "client/coherence/advance.h"
#include "client/rpc/meta_client.h"

namespace lumeofs::client {

// Requires: the file has no changes. `advance` must outlive the request.
inline void send_lease_return(MetaClient& meta, const InodePtr& inode, const Advance& advance) {
    wire::GiveBackT op;
    op.ino = inode->ino.value;
    op.yields = inode->lease.has_yielded();
    inode->lease.return_sent();
    meta.recorder().file_changed(inode);
    meta.session_request(op, [inode, &advance](const MetaAnswer& answer) {
        inode->lease.return_answered();
        if (inode->lease.has_yielded() && !answer.reply.yields) inode->yield_failed();
        advance(inode);
    });
}

}  // namespace lumeofs::client
