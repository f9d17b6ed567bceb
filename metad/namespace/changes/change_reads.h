// SPDX-License-Identifier: Apache-2.0
// ChangeReads: the reading side of the change log (changes.h), as a part of the state machine like
// those in state_reads.h. One call does a bounded amount of work.
// single-thread: the metad loop.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "metad/namespace/records/change_retention.h"
#include "metad/namespace/tables/change_row.h"

namespace lumeofs::metad {

struct Tables;

// Numbers are given again after a restore, but then in another generation.
struct ChangeCursor {
    uint32_t generation = 0;
    uint64_t number = 0;
};

struct ChangeQuery {
    // Records are seen from here: paths and chains are relative, and places outside are absent.
    InodeId root = kRootInode;
    std::string path = {};  // "/a/b" selects that entry, all below it, and renames above it
    std::optional<ChangeCursor> after = {};  // none: from the oldest record
    Nanos since = 0;
    std::optional<uint32_t> uid = {};
    size_t limit = 1'000;
    // From the newest record, or from the one before `after`. Lost records give no gap then.
    bool backwards = false;
    InodeId below = {};  // if not 0, what is inside `root` is then seen from this directory
};

struct ChangePage {
    std::vector<ChangeRow> rows;
    ChangeCursor next;
    bool is_at_end = false;
};

class ChangeReads {
public:
    bool logs_changes();
    record::ChangeRetention change_retention();
    const ChangeLogHead& change_log_head() const;
    std::optional<Nanos> oldest_change_time();
    ChangeCursor change_log_end() const;
    ChangePage read_changes(const ChangeQuery& query);
    // The present paths of a file below `root`. Nothing: they are too many, or too long.
    std::optional<std::vector<std::string>> paths_of(InodeId ino, InodeId root);
    std::optional<ChangeAuthor> trash_author(uint64_t entry);  // if the log was on at the removal
    // The files that have an overwriter (overwrites.h), ascending. Needs cluster format 5.
    std::vector<InodeId> overwritten_files(InodeId after, uint32_t limit);

protected:
    ~ChangeReads() = default;

private:
    virtual Tables& tables() const = 0;
};

}  // namespace lumeofs::metad
