// SPDX-License-Identifier: Apache-2.0
// UserScope: the part of a volume that a request may see. An administrator's is the whole volume.
//
// A user's begins at a directory that the user has open on a mount. The user sees a trash entry
// only as the owner of its inode, and only in a directory that the user could reach and list.
// Anything else is answered as if it did not exist. Apply checks the right to restore again.
// single-thread: the metad loop.
#pragma once

#include "metad/admin/routes/tree_orders.h"

namespace lumeofs::metad {

struct UserScope {
    InodeId root = kRootInode;
    std::string shown_root = {};  // its path in answers, without a final slash
    std::optional<wire::CallerT> user = {};

    std::string path(const std::vector<std::string>& names) const;
    // These also know inodes that only the trash has. The owner of a directory has every right.
    bool owns(StateMachine& state, InodeId ino) const;
    bool may(StateMachine& state, InodeId dir, uint32_t wanted) const;
    Result<InodeId> find(StateMachine& state, const std::vector<std::string>& names) const;
    std::optional<TrashRow> last_trashed(StateMachine& state,
                                         InodeId dir,
                                         const std::string& name) const;
};

// The trash entries that a scope shows. For one task: it remembers directories.
class TrashFilter {
public:
    // `named`: the directories of the path that the user gave, which the user could reach.
    TrashFilter(StateMachine& state, const UserScope& scope, const std::vector<InodeId>& named);
    bool shows(const TrashRow& entry);

private:
    bool reaches(InodeId dir);

    StateMachine& state_;
    const UserScope& scope_;
    std::map<InodeId, bool> reached_, listed_;
};

// As with_path(), for a path that the scope may reach, as stat(2) requires.
void with_path_in(Office& at,
                  const UserScope& scope,
                  const ApiRequest& request,
                  const ApiDone& done,
                  const Found& then);
// The same, for a directory that it may list.
void with_directory_in(Office& at,
                       const UserScope& scope,
                       const ApiRequest& request,
                       const ApiDone& done,
                       const Found& then);

// trash.cc, trees.cc, chunks.cc, largest_directories.cc, file_versions.cc
using AskInScope = void(Office&, const UserScope&, const ApiRequest&, const ApiDone&);
AskInScope list_trash_in, restore_trash_in, show_sums_in, find_largest_in, list_versions_in;
AskInScope show_policy_in, show_file_in;

}  // namespace lumeofs::metad
