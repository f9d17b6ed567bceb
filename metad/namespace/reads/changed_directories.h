// SPDX-License-Identifier: Apache-2.0
// ChangedDirectories: the directories of a snapshot below which a later view may differ from it,
// so that a comparison can skip the others.
//
// Each change of an inode, its names, data or xattrs leaves an old row (tables/history.h). The scan
// reads the rows that died between the two views, and adds the directories above each in the
// earlier one. It gives up when walking the tree would be cheaper. With the live tree, it may miss
// changes made after it began. single-thread: the metad loop.
#pragma once

#include <functional>
#include <unordered_set>

#include "common/base/ids.h"

namespace lumeofs::metad {

class StateMachine;
struct Tables;

// Descending, because the deletion of a snapshot moves rows to a lower `keep`.
struct OldRowPosition {
    uint64_t keep = 0;
    uint64_t row = 0;  // those before it are left
};

struct OldRowScan {
    OldRowPosition position;
    uint64_t rows = 0;
    std::unordered_set<InodeId> directories = {};
};

class ChangedDirectories {
public:
    // The views may be in any order, and one may be live. `top`: where the comparison starts.
    ChangedDirectories(InodeId top, uint64_t one, uint64_t other);

    // One bounded step. False: pages are missing, and `retry` follows.
    bool advance(StateMachine& state, const std::function<void()>& retry);
    bool is_finished() const { return phase_ != Phase::scanning; }
    // Requires: the earlier view has the directory.
    bool may_differ(InodeId dir) const {
        return phase_ != Phase::complete || so_far_.directories.contains(dir);
    }

    OldRowScan read_step(Tables& t) const;  // for TreeReads

private:
    enum class Phase : uint8_t { scanning, complete, abandoned };

    void add_ancestors(Tables& t, InodeId ino, OldRowScan* step) const;

    InodeId top_;
    uint64_t earlier_, later_;
    Phase phase_ = Phase::scanning;
    OldRowScan so_far_;
};

}  // namespace lumeofs::metad
