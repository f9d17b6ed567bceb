// SPDX-License-Identifier: Apache-2.0
// StateTransfer: saves the handles and locks of a drained client, and restores them in a new one.
//
//   U2  At most one process acts for a session. The other sends and answers nothing meanwhile.
//   U3  After a crash, a handle either has all that was acknowledged through it and its locks, or
//       fails with EIO.
//
// After a live upgrade the successor attaches the same session, as a client does after a change of
// leader. After a crash the state comes from a CrashLedger, and the session from the journal.
// Without one, the files are opened again in a new session. single-thread: the loop.
#pragma once

#include <memory>
#include <optional>

#include "client/inode/inode.h"
#include "client/vfs.h"
#include "common/wire/handover.h"

namespace lumeofs::client {

class StateTransfer {
public:
    explicit StateTransfer(Vfs& vfs) : mount_(vfs.parts()) {}

    // --- the old client
    // Requires: Drain::step() has just returned "". Its loop must then stop until take_back().
    wire::SavedClientT save();
    // The successor has failed and is gone. It may have attached the session.
    void take_back();

    // --- the new client
    // Replaces Vfs::start(). Requires: Vfs::set_kernel() was called, if it ever is.
    void resume(const wire::SavedClientT& state);
    // nullopt while it waits for the cluster. An error: the saved session cannot be continued.
    std::optional<Status> outcome() const;

private:
    void save_handles(wire::SavedClientT* state) const;
    void restore_locks(const wire::SavedClientT& state);
    void restore_handles(const wire::SavedClientT& state);
    void restore_view_file(const HandlePtr& file);
    void continue_after_crash(const InodePtr& inode);
    void reopen(const InodePtr& inode, Nanos alive_at);

    Mount& mount_;
    uint64_t session_ = 0;  // that is continued
    std::shared_ptr<int> views_reopening_ = std::make_shared<int>(0);
};

}  // namespace lumeofs::client
