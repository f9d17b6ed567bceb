// SPDX-License-Identifier: Apache-2.0
// Replay: makes a successor the client that the crashed one would be after an outage.
//
//   1. restore()  The locks, the name log and the files with their changes are rebuilt. Each file
//                 is halted as if its last commit were under way.
//   2. The Attach declares the same leases and locks, and has the old chunk writes fenced.
//   3. The mutations that had been sent are repeated in their slots, and the log is sent.
//   4. Once the log and the commits are answered, the files go on as after any outage: they are
//      written back, or reclaimed. Other mutations, such as a clone, may wait for their leases.
//   5. finish()   All mutations are answered.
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
    // Without a session to continue, the log and the files that were set aside go to the
    // recovery directory.
    static void salvage(Mount& mount, JournalContents& contents);

    bool is_running() const { return is_running_; }
    bool wait(const StatusDone& then);  // false: it is over

private:
    static void salvage_files(Mount& mount, const std::vector<JournalContents::File>& files);
    void restore_locks(const JournalContents& contents);
    void restore_files(JournalContents& contents);
    void restore_outputs(const JournalContents& contents);
    void restore_log(JournalContents& contents);
    void repeat_mutations(JournalContents& contents);
    MetaDone learning_outcome(const wire::MutationOpUnion& op, uint64_t covered);
    void file_step_ended();
    void step_ended();
    void resume_files();
    void finish();

    Mount& mount_;
    Journal& journal_;
    std::map<InodeId, InodePtr> files_;  // that are halted
    std::vector<StatusDone> waiting_;
    size_t file_steps_left_ = 1;  // until they resume
    size_t steps_left_ = 1;       // that, and the other mutations
    bool has_mutations_ = false;
    bool is_running_ = true;
    Status result_;  // of the name log
};

}  // namespace lumeofs::client
