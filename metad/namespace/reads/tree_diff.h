// SPDX-License-Identifier: Apache-2.0
// TreeDiff: the names that differ below one directory in two views, each a snapshot or the live
// tree. TreeReads::advance() takes one bounded step.
//
// The first pass walks the old tree and finds the removals; the second walks the new tree and finds
// the rest. Inodes are matched by number, and data by its chunks, so no timestamp hides a change.
// Both passes skip the directories that `changed` knows to be equal. The position is plain numbers:
// any leader can continue from it, also without `changed`. Plain values.
#pragma once

#include <memory>
#include <string>
#include <vector>

#include "common/base/ids.h"
#include "metad/namespace/reads/changed_directories.h"

namespace lumeofs::metad {

struct TreeChange {
    const char* kind = "";  // added, removed, modified or renamed
    std::string path;       // from the top, with a leading slash; empty for the top itself
    InodeId ino;
    uint32_t mode = 0;
    uint64_t size = 0;
    std::string old_path = {};             // of a rename
    std::vector<const char*> fields = {};  // that differ
};

struct TreeDiff {
    enum class Pass : uint8_t { old_tree, new_tree, ended };
    struct Level {
        InodeId dir;
        uint64_t cookie = 0;  // of the last entry that is done
    };
    // A saved position needs only so many levels and the last one. The others are found again.
    static constexpr size_t kLevelsSaved = 100;

    InodeId top;
    uint64_t from = 0, to = 0;  // views
    size_t limit = 0;           // of `changes`
    std::shared_ptr<ChangedDirectories> changed = {};

    Pass pass = Pass::old_tree;
    std::vector<Level> levels = {{top}};
    bool lacks_levels = false;
    uint32_t piece = 0;  // the next entry's chunks before this one are equal

    std::vector<TreeChange> changes = {};
};

}  // namespace lumeofs::metad
