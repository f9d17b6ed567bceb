// SPDX-License-Identifier: Apache-2.0
// The reads of FileReads (state_reads.h) about the sessions that have changed inodes.
#include "metad/namespace/reads/state_reads.h"
#include "metad/namespace/tables/lost_writer_table.h"
#include "metad/namespace/tables/tables.h"

namespace lumeofs::metad {

LastChange FileReads::last_change(InodeId ino) {
    const std::optional<InodeRow> row = tables().inodes.load_any(ino);
    return row ? row->last_change : LastChange();
}

bool FileReads::saw_foreign_change(InodeId ino,
                                   std::string_view xattr,
                                   SessionId own,
                                   uint64_t seen) {
    return tables().inodes.attribute_changes().has_foreign(ino, xattr, own, seen);
}

bool FileReads::is_lost_writer(SessionId session) {
    return LostWriterTable(tables().late).contains(session);
}

}  // namespace lumeofs::metad
