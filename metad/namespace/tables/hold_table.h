// SPDX-License-Identifier: Apache-2.0
// HoldTable: the sessions that hold an orphan, and the directories whose quotas it counts towards
// (metad/namespace/files/orphans.h). Rows only, no policy.
// single-thread: the metad loop.
#pragma once

#include <vector>

#include "metad/namespace/tables/late_tables.h"

namespace lumeofs::metad {

class HoldTable {
public:
    explicit HoldTable(LateTables& late) : late_(late) {}

    std::vector<SessionId> holders(InodeId ino) {
        return ids<SessionId>("SELECT session FROM orphan_holder WHERE ino=?1 ORDER BY session",
                              ino);
    }
    void add_holder(InodeId ino, SessionId session) {
        late_.change("INSERT OR IGNORE INTO orphan_holder VALUES(?1,?2)", ino, session);
    }
    void remove_holder(InodeId ino, SessionId session) {
        late_.change("DELETE FROM orphan_holder WHERE ino=?1 AND session=?2", ino, session);
    }

    std::vector<InodeId> quota_dirs(InodeId ino) {  // by level, the nearest first
        return ids<InodeId>("SELECT dir FROM orphan_quota WHERE ino=?1 ORDER BY level", ino);
    }
    void add_quota_dir(InodeId ino, uint32_t level, InodeId dir) {
        late_.change("INSERT OR REPLACE INTO orphan_quota VALUES(?1,?2,?3)", ino, level, dir);
    }

    void remove_all(InodeId ino) {
        late_.change("DELETE FROM orphan_holder WHERE ino=?1", ino);
        late_.change("DELETE FROM orphan_quota WHERE ino=?1", ino);
    }

private:
    template <typename T>
    std::vector<T> ids(const char* sql, InodeId ino) {
        std::vector<T> found;
        late_.select(
            sql, [&](const Statement::Cursor& row) { found.push_back(row.id<T>(0)); }, ino);
        return found;
    }

    LateTables& late_;
};

}  // namespace lumeofs::metad
