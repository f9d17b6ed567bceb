// SPDX-License-Identifier: Apache-2.0
// The part of Flusher that flags a file as incomplete while its appended data stays buffered (R3).
#include "client/coherence/flusher.h"

namespace lumeofs::client {

void Flusher::mark_incomplete(const InodePtr& inode, const std::function<void(bool)>& done) {
    Unwritten& changes = inode->unwritten;
    if (changes.committing || changes.allocating || !changes.jobs.empty() ||
        inode->held->moving.under_way)
        return done(false);
    changes.committing = true;
    changes.in_log = 0;
    wire::CommitWriteT op;
    op.ino = inode->ino.value;
    op.truncate_generation = inode->held->truncate_generation;
    op.incomplete = true;
    names_.write_back(std::move(op), [this, inode, done](const MetaAnswer& answer) {
        inode->unwritten.committing = false;
        if (inode->lost) return done(false);
        const bool marked = answer.status.is_ok() && answer.reply.attr && inode->held;
        if (marked) {
            inode->learn(*answer.reply.attr);
            inode->held->looks_complete = false;
        }
        pump(inode);
        events_.on_progress(inode);
        done(marked);
    });
}

}  // namespace lumeofs::client
