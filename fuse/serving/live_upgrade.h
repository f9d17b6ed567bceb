// SPDX-License-Identifier: Apache-2.0
// LiveUpgrade: the old client's part in replacing itself (docs/design/HANDOVER.md).
//
//   starting   the guard executes the installed program, which checks its options
//   preparing  the kernel's cached names expire, and data is written back
//   draining   new requests are held until the client is drained; if that takes long they are
//              served, and it tries again with more patience
//
// It then blocks its loop, sends its state, and exits or continues by the guard's verdict.
// single-thread: the loop.
#pragma once

#include <deque>
#include <string>

#include "client/drain.h"
#include "common/admin/json.h"
#include "common/env/loop.h"
#include "fuse/guard/guard_link.h"

namespace lumeofs::fusefs {

class Session;

class LiveUpgrade {
public:
    using Answer = std::function<void(const Json&)>;  // see common/admin/mount_upgrade.h

    LiveUpgrade(Loop& loop, Session& session, GuardLink& guard);

    void start(const std::string& options, Answer answer);
    void start_for_guard();  // of a shared mount, which repeats its signal until this takes effect
    bool holds(View request);  // true: it has kept a copy, and the request is not to be served now
    void end();                // the mount is stopping

private:
    enum class Phase { idle, starting, preparing, draining };
    struct Held {
        Bytes request;
        Nanos since = 0;
    };

    void poll();
    void enter(Phase phase);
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
    Nanos phase_since_ = 0;
    Nanos patience_ = 0;  // of this attempt to drain
    Answer answer_;       // null if the guard has asked
    std::deque<Held> held_;
    Timer timer_;
};

}  // namespace lumeofs::fusefs
