// SPDX-License-Identifier: Apache-2.0
// ReplayBarrier: keeps replayed calls (docs/design/INOTIFY.md) away from the handlers, and so from
// the cluster (V1). Every mount has one, because its predecessor may have had -o inotify.
//
// Each of two marks stops a request by itself:
//   - the identity: a replay runs as root with the file system group kReplayGroup;
//   - the thread: it is in the ledger before its call begins. A killed thread still finishes that
//     call, so a successor keeps the mark until the thread has ended.
// A release that knows neither mark refuses such a ledger, and no handover starts while there is a
// mark. single-thread: the loop.
#pragma once

#include <sys/types.h>

#include <memory>

#include "client/crash_ledger.h"
#include "fuse/nodes/own_mount.h"
#include "fuse/serving/change_events.h"

namespace lumeofs::fusefs {

class ReplayBarrier {
public:
    enum class Origin {
        program,
        own_replay,  // it has both marks
        refused
    };
    Origin origin_of(View request) const;
    static int refusal_of(uint32_t opcode);  // an errno that leaves the kernel's names as they are

    // Around each replay. Requires: is_clear(). It does not return in a client that has crashed.
    void begin(pid_t thread);
    void finish();
    bool is_clear() const { return saved_.thread == 0; }
    void tick();  // notices the end of a predecessor's thread

    // The position in the change log, which passes to a successor with the marks.
    void note_cursor(uint32_t generation, uint64_t after, uint64_t session);
    const wire::SavedReplaysT& saved() const { return saved_; }

    void set_ledger(client::CrashLedger* ledger);
    std::unique_ptr<wire::SavedReplaysT> save() const;  // null: there is nothing to save
    void restore(const wire::SavedReplaysT& saved);

private:
    bool has_thread() const;
    void record();

    wire::SavedReplaysT saved_;
    bool is_own_ = false;  // the thread
    client::CrashLedger* ledger_ = nullptr;
};

}  // namespace lumeofs::fusefs
