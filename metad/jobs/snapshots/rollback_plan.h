// SPDX-License-Identifier: Apache-2.0
// RollbackPlan: chooses the next operation for one directory entry of a rollback.
//
// It compares the live tree with the `target` snapshot and with `saved`, the snapshot taken when
// this attempt began. A file is changed or removed only while `saved` has its present contents, so
// no write is lost: a file that a client changes meanwhile is skipped.
// An inode that is still in the tree is reused, and keeps its number. Others get a new one.
// It changes no state but its own. single-thread: the metad loop.
#pragma once

#include <map>
#include <string>

#include "metad/jobs/base/tree_view.h"
#include "metad/namespace/state_machine.h"

namespace lumeofs::metad {

struct RollbackEntry {
    enum class Goal : uint8_t {
        restore,     // the name is to stand for `past`
        remove,      // the name of `live` is to go
        attributes,  // the directory `live` is to look like `past`
    };
    Goal goal = Goal::restore;
    InodeId dir = {};  // live
    std::string name = {};
    InodeId past = {};
    InodeId live = {};  // restore: set once it is known

    bool is_begun = false;
    bool is_separate = false;  // a quota forbids reusing the inode
    bool is_reverted = false;
    uint64_t offset = 0;       // of a revert that takes several commands
    InodeId unnamed = {};      // the file that is being filled; it becomes `live` with its name
    InodeId unprotected = {};  // it had `unprotected_flags`, and may have other names
    uint32_t unprotected_flags = 0;
};

struct RollbackStep {
    wire::MutationOpUnion op = {};  // NONE: the entry is finished
    InodeId subject = {};           // whose contents or name it may destroy
};

class RollbackPlan {
public:
    RollbackPlan(StateMachine& state, InodeId top, uint64_t target_id, uint64_t saved_id);

    const TreeView live, target, saved;

    RollbackStep next(RollbackEntry& entry);
    // Errc::conflict: a client has interfered. Final only while the step's leases are recalled.
    Status check(const RollbackEntry& entry, const RollbackStep& step) const;
    void applied(RollbackEntry& entry, const RollbackStep& step, const wire::MetaReplyT& reply);
    void finished(const RollbackEntry& entry);

    // The live directory `dir` stays in the place that `past` had.
    bool keeps_directory(InodeId dir, InodeId past) const;
    // It is `past`, or has the same owners, mode and ACL. Users may have a directory open in any
    // other, and would keep their access to the files that are restored below it.
    bool can_stand_for(InodeId dir, InodeId past) const;
    bool is_new(InodeId ino) const { return !versions_.contains(ino) && !saved.attr(ino); }

private:
    bool is_in_tree(InodeId ino) const;
    bool is_untouched(InodeId ino) const;
    bool matches(const wire::AttrT& then, const wire::AttrT& now) const;
    RollbackStep next_for_file(RollbackEntry& entry, const wire::AttrT& then);
    RollbackStep next_for_directory(RollbackEntry& entry, const wire::AttrT& then);
    RollbackStep revert(const RollbackEntry& entry) const;
    RollbackStep make(const RollbackEntry& entry, const wire::AttrT& then) const;
    RollbackStep remove(RollbackEntry& entry, const wire::AttrT& victim) const;
    RollbackStep move(InodeId dir, const Place& from, const Place& to) const;
    RollbackStep clear_name(RollbackEntry& entry, const wire::AttrT& obstacle) const;
    // The step, or first the removal of an inode's immutable and append-only flags.
    RollbackStep unprotecting(std::initializer_list<InodeId> inodes, RollbackStep step) const;

    StateMachine& state_;
    const InodeId top_;
    std::map<InodeId, uint64_t> versions_;  // of files, after this rollback's last change
    std::map<InodeId, InodeId> recreated_;  // files with several names, by their old number
};

}  // namespace lumeofs::metad
