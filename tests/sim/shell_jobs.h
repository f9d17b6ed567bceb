// SPDX-License-Identifier: Apache-2.0
// The jobs of the restart scenario. Each has its own names, so the final state shows its outcome.
//
//   Replacement  `program > new && mv new data`: `data` is the old file or the whole new one
//   Move         `cp a b && rm a`, or `: > a`: one of the two is whole
//   Tree         fills a new directory and renames it: the published tree has no gap
//   Claim        two O_EXCL creations of one name: at most one succeeds
//   Rotation     appends to a log, and renames it
//   Database     transactions with a rollback journal: it recovers alone, and keeps each commit
//   Service      repeats "empty, write, close, rename": a round without a new fault succeeds
//   Chore        removes, truncates, links or renames an old file, which tests its author's fence
//
// single-thread: the simulation.
#pragma once

#include <map>
#include <memory>

#include "tests/sim/shell.h"

namespace lumeofs::sim {

// A file as another host has read it, after the last job.
struct StoredFile {
    Bytes bytes;
    bool is_pending = false;  // programs cannot open it
};
using StoredFiles = std::map<InodeId, StoredFile>;

class ShellJob : public Shell {
public:
    using Shell::Shell;

    virtual void start(const client::StatusDone& done) { run(script(), done); }
    // Requires: the cluster has a leader.
    virtual void check(const StoredFiles& /*stored*/) const {}

protected:
    virtual Command script() = 0;
};

// Files that are older than all losses, in the host's directory. They are named by their numbers.
struct OldFiles {
    static constexpr int kKept = 3;  // the first are never removed
    static constexpr uint64_t kSize = 4'000;
    int count = 20;
    uint64_t size = kSize;  // of the first
    bool is_busy = false;   // it is being truncated
};

std::unique_ptr<ShellJob> make_job(ShellHost& host, client::Author author, Prng random);
std::unique_ptr<ShellJob> make_chore(ShellHost& host,
                                     client::Author author,
                                     Prng random,
                                     OldFiles& old);
// A barrier, a rename that shows whether the author is fenced, and optionally --accept-loss.
std::unique_ptr<ShellJob> make_review(ShellHost& host,
                                      client::Author author,
                                      Prng random,
                                      bool accepts);

}  // namespace lumeofs::sim
