// SPDX-License-Identifier: Apache-2.0
// The numbers that sessions may give to the inodes which they make in their batches (N7): rows
// only. single-thread: the metad loop.
#pragma once

#include <vector>

#include "metad/namespace/sqlite/db.h"
#include "metad/namespace/tables/rows.h"

namespace lumeofs::metad {

struct InodeRange {
    uint64_t next = 0;
    uint64_t last = 0;
    bool operator==(const InodeRange&) const = default;
};

class InodeRangeTable {
public:
    static constexpr const char* kCreate =
        "CREATE TABLE inode_range(session INTEGER, last INTEGER, next INTEGER,"
        " PRIMARY KEY(session, last)) WITHOUT ROWID";
    explicit InodeRangeTable(Db& db);
    std::vector<InodeRange> load(SessionId session);  // ascending
    void save(SessionId session, const std::vector<InodeRange>& ranges);

private:
    Statement select_;
    Statement insert_;
    Statement delete_;
};

}  // namespace lumeofs::metad
