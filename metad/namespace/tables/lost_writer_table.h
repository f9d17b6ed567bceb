// SPDX-License-Identifier: Apache-2.0
// LostWriterTable: the sessions that ended while no leader knew their open files (R3). A row stays
// for good, because inodes may still name its session (last_change.h).
// single-thread: the metad loop.
#pragma once

#include "metad/namespace/tables/late_tables.h"

namespace lumeofs::metad {

class LostWriterTable {
public:
    explicit LostWriterTable(LateTables& late) : late_(late) {}

    void add(SessionId session) {
        late_.change("INSERT OR IGNORE INTO lost_writer VALUES(?1)", session);
    }
    bool contains(SessionId session) {
        bool found = false;
        const auto on_row = [&found](const Statement::Cursor&) { found = true; };
        late_.select("SELECT 1 FROM lost_writer WHERE session=?1", on_row, session);
        return found;
    }

private:
    LateTables& late_;
};

}  // namespace lumeofs::metad
