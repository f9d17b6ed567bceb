// SPDX-License-Identifier: Apache-2.0
// LiveUpgrade: one client hands the mount over to the next (docs/design/HANDOVER.md).
//
//   starting   the guard executes the installed program, which checks its options
//   preparing  the kernel's cached names expire, data is written back, and replays end
//   draining   new requests are held until the client is drained; if that takes long they are
//              served, and it tries again with more patience
//
// It then blocks its loop, sends its state, and exits or continues by the guard's verdict.
// Both clients answer the request for the upgrade, and the kernel takes the first reply: the old
// one may die after the verdict.
// single-thread: the loop.
#pragma once

#include <sys/uio.h>

#include <deque>
#include <string>

#include "client/drain.h"
#include "common/admin/json.h"
#include "common/env/loop.h"
#include "fuse/guard/guard_link.h"
#include "fuse/serving/replay_barrier.h"

namespace lumeofs::fusefs {

class Session;

class LiveUpgrade {
public:
    using Answer = std::function<void(const Json&)>;  // see common/admin/mount_upgrade.h

    LiveUpgrade(Loop& loop, Session& session, GuardLink& guard);

    void start(const std::string& options, Bytes request, Answer answer);
    void start_for_guard();  // of a shared mount, which repeats its signal until this takes effect
    bool holds(View request);  // true: it has kept a copy, and the request is not to be served now
    void end();                // the mount is stopping

    // --- in the successor
    void inherit(const wire::SavedMountT& state);
    View inherited_request() const { return request_; }  // empty if there is none
    void answer_inherited(const std::function<void(iovec*, int)>& send);

private:
    enum class Phase { idle, starting, preparing, draining };
    struct Held {
        Bytes request;
        Nanos since = 0;
    };

    void poll();
    void enter(Phase phase);
    void end_replays();
    void drain();
    void serve_needed();
    void serve_held();
    void hand_over();
    void cancel(const std::string& why);
    void fail(const std::string& why);

    Loop& loop_;
    Session& session_;
    GuardLink& guard_;
    client::Drain drain_;
    Phase phase_ = Phase::idle;
    uint32_t version_ = 0;  // of the state that the successor gets
    Nanos phase_since_ = 0;
    Nanos replays_awaited_since_ = 0;
    Nanos patience_ = 0;  // of this attempt to drain
    Answer answer_;       // null if the guard has asked
    Bytes request_;       // the one to answer, as the kernel sent it
    std::deque<Held> held_;
    Timer timer_;
};

}  // namespace lumeofs::fusefs
