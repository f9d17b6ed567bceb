// SPDX-License-Identifier: Apache-2.0
// FormatRaise: brings a group whose data has an old format to the oldest one that this release runs
// in (common/base/release.h).
//
//   I46  No leadership begins in a format that this release does not run in. So outside apply, no
//        code needs to ask for a feature of that format or an earlier one.
//
// The raise is an ordinary command, which follows all entries of earlier leaders in the log. Each
// replica thus changes its tables at the same index, however much of its log it had applied. Each
// volume raises its own format. Backfills that the raise starts continue while the leader serves.
// single-thread: the metad loop.
#pragma once

#include "common/base/lifetime.h"
#include "common/env/loop.h"
#include "metad/consensus/consensus.h"
#include "metad/namespace/state_machine.h"

namespace lumeofs::metad {

class FormatRaise {
public:
    FormatRaise(Loop& loop, Consensus& consensus, StateMachine& state)
        : consensus_(consensus), state_(state), retry_(loop) {}

    // Requires: this metad is the ready leader. `then` runs once I46 holds, at once if it does now.
    // `reign` is random and not 0.
    void start(uint64_t reign, const Task& then);
    void cancel();

private:
    Consensus& consensus_;
    StateMachine& state_;
    Timer retry_;
    Lifetime attempt_;
};

}  // namespace lumeofs::metad
