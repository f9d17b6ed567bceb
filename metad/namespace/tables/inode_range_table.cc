// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/tables/inode_range_table.h"

namespace lumeofs::metad {

InodeRangeTable::InodeRangeTable(Db& db)
    : select_(db, "SELECT next, last FROM inode_range WHERE session=?1 ORDER BY last"),
      insert_(db, "INSERT INTO inode_range VALUES(?1,?2,?3)"),
      delete_(db, "DELETE FROM inode_range WHERE session=?1") {}

std::vector<InodeRange> InodeRangeTable::load(SessionId session) {
    std::vector<InodeRange> ranges;
    Statement::Cursor cursor = select_.start(session);
    while (cursor.next()) ranges.push_back({cursor.u64(0), cursor.u64(1)});
    return ranges;
}

void InodeRangeTable::save(SessionId session, const std::vector<InodeRange>& ranges) {
    delete_.run(session);
    for (const InodeRange& range : ranges) insert_.run(session, range.last, range.next);
}

}  // namespace lumeofs::metad
