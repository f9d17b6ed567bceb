// SPDX-License-Identifier: Apache-2.0
// RecordReplay: raises the events of one record of the change log at a time.
//
// It chooses the nodes that the script shows, asks the cluster what the choice depends on, and
// makes the call. An event that cannot be raised at a name is *weakened* to IN_ATTRIB on the
// directory there, or else on the name's parent. single-thread: the loop.
#pragma once

#include <vector>

#include "common/wire/messages.h"
#include "fuse/inotify/program_opens.h"
#include "fuse/inotify/replayer.h"

namespace lumeofs::fusefs {

class RecordReplay {
public:
    RecordReplay(Session& session, Replayer& replayer, ProgramOpens& programs)
        : session_(session), replayer_(replayer), programs_(programs) {}

    // False: no watch can exist that would hear of it.
    bool concerns_kernel(const wire::ChangeRecordT& record) const;
    // Requires: the replayer is in the mount, and the record is no gap and no exchange.
    // `may_precede_crash`: KnownNodes may lack any directory that the kernel has at its names.
    void raise(const wire::ChangeRecordT& record, bool may_precede_crash, Task done);
    bool has_moved_directory() const { return has_moved_directory_; }  // the last record
    uint64_t weakened() const { return weakened_; }
    void end() { lifetime_.end(); }

private:
    bool has(uint64_t ino) const;
    bool is_unlisted_directory(uint64_t ino, uint8_t type) const;
    ScriptedName name_with(uint64_t parent, const std::string& name, uint64_t ino, uint8_t type);
    void choose_names(const wire::ChangeRecordT& record);
    void check_victim();
    void check_name(size_t index);
    void hold_parent(size_t index);
    void hide(size_t index, InodeId to_touch);
    void call();
    void called(const Script& script);
    void touch_directories();

    Session& session_;
    Replayer& replayer_;
    ProgramOpens& programs_;
    uint64_t weakened_ = 0;
    // Of the present record.
    wire::ChangeKind kind_ = wire::ChangeKind::gap;
    bool is_directory_ = false;
    bool checks_names_ = false;
    bool has_moved_directory_ = false;
    std::vector<ScriptedName> names_;  // a parent of 0 is to be the hidden directory
    std::vector<InodeId> to_touch_;
    Task done_;
    Lifetime lifetime_;
};

}  // namespace lumeofs::fusefs
