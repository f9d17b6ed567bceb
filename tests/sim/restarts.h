// SPDX-License-Identifier: Apache-2.0
// Restarts: a client crashes, is upgraded, meets conflicts and runs out of space while the programs
// of several authors continue (shell_jobs.h). A second client causes the conflicts, and reads the
// outcome. The invariants are those of client/inode/losses.h:
//
//   L1  An acknowledged change is in the cluster, or its loss has had the effects below.
//   L2  A file that has lost data gets no new name, on any host. One that has lost appends can.
//   L3  A loss that no call could report stops its author, through further restarts (loss_book.h).
//   L4  No other call fails. So a restart that lost nothing is invisible, one user does not fence
//       another, and a full volume can be emptied.
//   L6  Once a fault is over, a program that writes its file anew succeeds without help.
//
// A crash that leaves the journal intact excuses no failure and no loss (client/journal/journal.h).
// single-thread: the simulation.
#pragma once

#include <memory>
#include <string>

#include "tests/sim/trouble.h"

namespace lumeofs::sim {

class Restarts {
public:
    virtual ~Restarts() = default;

    virtual bool is_ready() const = 0;
    virtual void begin() = 0;    // the programs start
    virtual void disturb() = 0;  // the next fault may begin
    virtual bool wants_more_faults() const = 0;
    virtual void finish() = 0;                   // requires: all other faults have ended
    virtual std::string unfinished() const = 0;  // "": both clients are unmounted
    virtual void check_end() = 0;                // requires: the cluster has a leader

    virtual uint64_t faults() const = 0;
    virtual uint64_t operations() const = 0;
};

std::unique_ptr<Restarts> make_restarts(Cluster& cluster, uint64_t seed, const Wishes& wishes);

}  // namespace lumeofs::sim
