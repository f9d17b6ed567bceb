// SPDX-License-Identifier: Apache-2.0
// Replay: makes a successor the client that the crashed one would be after an outage.
//
//   1. restore()  The locks, the name log and the files with their changes are rebuilt. Each file
//                 is halted as if its last commit were under way.
//   2. The Attach declares the same leases and locks, and has the old chunk writes fenced.
//   3. The mutations that had been sent are repeated in their slots, and the log is sent.
//   4. finish()   The files go on as after any outage: they are written back, or reclaimed.
//
// Until then all requests that can depend on the log wait, so no cache is needed that shows it.
// single-thread: the loop.
#pragma once

#include <map>
#include <vector>

#include "client/inode/inode.h"
#include "client/journal/journal_contents.h"
#include "client/names/name_log.h"

namespace lumeofs::client {

class Journal;
class Mount;

class Replay {
public:
    Replay(Mount& mount, Journal& journal) : mount_(mount), journal_(journal) {}

    // Requires: the handles and the records of losses are restored.
    void restore(JournalContents& contents);
    // Without a session to continue, the changes go to the recovery directory.
    static void salvage(Mount& mount, JournalContents& contents);

    bool is_running() const { return is_running_; }
    bool wait(const StatusDone& then);                // false: it is over
    const Status& result() const { return result_; }  // of the name log

private:
    void restore_locks(const JournalContents& contents);
    void restore_files(JournalContents& contents);
    void restore_log(JournalContents& contents);
    void repeat_mutations(JournalContents& contents);
    MetaDone learning_outcome(const wire::MutationOpUnion& op, uint64_t covered);
    void step_ended();
    void finish();

    Mount& mount_;
    Journal& journal_;
    std::map<InodeId, InodePtr> files_;  // that are halted
    std::vector<StatusDone> waiting_;
    size_t steps_left_ = 1;
    bool has_mutations_ = false;
    bool is_running_ = true;
    Status result_;
};

}  // namespace lumeofs::client
