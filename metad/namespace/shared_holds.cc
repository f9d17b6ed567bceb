// SPDX-License-Identifier: Apache-2.0
// StateMachine::shared_holds. No index leads from a chunk to its pieces, but a rollback makes the
// file that it restores the chunk's owner (ops/revert.cc).
#include <algorithm>

#include "metad/namespace/sqlite/db.h"
#include "metad/namespace/state_machine.h"

namespace lumeofs::metad {

StateMachine::SharedHolds StateMachine::shared_holds(uint64_t snapshot,
                                                     uint64_t after,
                                                     uint32_t limit) {
    Statement pieces(*db_,
                     "SELECT o.rowid, o.blocks, CASE WHEN c.refs=1 THEN 0 ELSE max("
                     " (SELECT coalesce(max(m.blocks),0) FROM map m"
                     "  WHERE m.ino=c.owner AND m.idx=c.idx AND m.chunk=c.id),"
                     " (SELECT coalesce(max(n.blocks),0) FROM old_map n"
                     "  WHERE n.ino=c.owner AND n.idx=c.idx AND n.died>?1 AND n.chunk=c.id"
                     "  AND +n.keep>?1)) END"
                     " FROM old_map o CROSS JOIN chunk c ON c.id=o.chunk"
                     " WHERE o.keep=?1 AND o.rowid>?2 ORDER BY o.rowid LIMIT ?3");
    SharedHolds found;
    for (Statement::Cursor row = pieces.start(snapshot, after, limit); row.next(); ++found.pieces) {
        found.last = row.u64(0);
        found.bytes += std::min(row.u64(1), row.u64(2)) * kBlockSize;
    }
    return found;
}

}  // namespace lumeofs::metad
