// SPDX-License-Identifier: Apache-2.0
// OverwriterTable: the sessions that have announced overwrites of a file, and have not yet returned
// its lease with a commit (overwrites.h). The command that sets cluster format 5 creates it.
// As with LateTables, its rows do not count towards kMaxRowsPerCommand.
// single-thread: the metad loop.
#pragma once

#include <vector>

#include "common/base/ids.h"
#include "metad/namespace/tables/late_tables.h"

namespace lumeofs::metad {

// All but the static functions require that the table exists.
class OverwriterTable {
public:
    explicit OverwriterTable(LateTables& late) : late_(late) {}

    static void create_in(Db& db) {
        db.exec(
            "CREATE TABLE IF NOT EXISTS overwriter(ino INTEGER, session INTEGER,"
            " PRIMARY KEY(ino, session)) WITHOUT ROWID;"
            "CREATE INDEX IF NOT EXISTS overwriter_session ON overwriter(session, ino)");
    }
    static bool exists_in(Db& db) {
        return Statement(db, "SELECT 1 FROM sqlite_master WHERE name='overwriter'").start().next();
    }

    void add(InodeId ino, SessionId session) {
        late_.change("INSERT OR IGNORE INTO overwriter VALUES(?1,?2)", ino, session);
    }
    void remove(InodeId ino, SessionId session) {
        late_.change("DELETE FROM overwriter WHERE ino=?1 AND session=?2", ino, session);
    }
    void remove_all(SessionId session) {
        late_.change("DELETE FROM overwriter WHERE session=?1", session);
    }

    std::vector<InodeId> files(InodeId after, uint32_t limit) {
        return ids<InodeId>(
            "SELECT DISTINCT ino FROM overwriter WHERE ino>?1 ORDER BY ino LIMIT ?2", after, limit);
    }
    std::vector<InodeId> files_of(SessionId session) {
        return ids<InodeId>("SELECT ino FROM overwriter WHERE session=?1 ORDER BY ino", session);
    }
    std::vector<SessionId> sessions_of(InodeId ino) {
        return ids<SessionId>("SELECT session FROM overwriter WHERE ino=?1 ORDER BY session", ino);
    }

private:
    template <typename Id, typename... Args>
    std::vector<Id> ids(const char* sql, const Args&... args) {
        std::vector<Id> found;
        const auto add = [&found](const Statement::Cursor& row) { found.push_back(row.id<Id>(0)); };
        late_.select(sql, add, args...);
        return found;
    }

    LateTables& late_;
};

}  // namespace lumeofs::metad
