// SPDX-License-Identifier: Apache-2.0
// TrashTable: names that were removed, in the order of their removal: rows only, no policy.
// The inode of an entry stays, with all that it has, for as long as the entry does (I23).
// single-thread: the metad loop.
#pragma once

#include <optional>
#include <string_view>
#include <vector>

#include "metad/namespace/tables/change_table.h"
#include "metad/namespace/tables/edit_notes.h"
#include "metad/namespace/tables/late_tables.h"
#include "metad/namespace/tables/rows.h"

namespace lumeofs::metad {

class TrashTable {
public:
    static constexpr const char* kCreate =
        "CREATE TABLE trash(entry INTEGER PRIMARY KEY, until INTEGER, ino INTEGER, parent INTEGER,"
        " name BLOB, mtime_before INTEGER, mtime_after INTEGER);"
        "CREATE INDEX trash_until ON trash(until);"
        "CREATE INDEX trash_ino ON trash(ino);"
        "CREATE INDEX trash_name ON trash(parent, name)";
    static constexpr uint64_t kEnd = INT64_MAX;
    TrashTable(Db& db, LateTables& late, ChangeTable& change_log, EditNotes& edits);

    void insert(TrashRow row, bool is_young);  // under the first free number from row.entry on
    void remove(uint64_t entry);
    std::optional<TrashRow> load(uint64_t entry);

    bool keeps(InodeId ino);
    Nanos names_kept_until(InodeId dir);  // by a sample of those that were in it; 0: none
    std::optional<TrashRow> last_named(InodeId parent, std::string_view name);
    // The newest that `uid` owns among the last 1,000 of that name.
    std::optional<TrashRow> last_owned(uint32_t uid, InodeId parent, std::string_view name);
    std::optional<TrashRow> next_due();
    // Entries in (after, before).
    std::vector<TrashRow> oldest_first(uint64_t after, uint64_t before, uint32_t limit);
    std::vector<TrashRow> oldest_young(uint64_t before, uint32_t limit);
    std::vector<TrashRow> newest_first(uint64_t before, uint32_t limit);
    std::vector<TrashRow> of_inode(InodeId ino, uint64_t after, uint64_t before);
    // The newest first.
    std::vector<TrashRow> of_name(const TrashRow& newest, uint32_t limit);
    // Those with the parent of `after`, by name and entry.
    std::vector<TrashRow> next_in_directory(const TrashRow& after, uint32_t limit);
    uint64_t young_before_newest(uint64_t count);  // the next older young entry; 0: none
    void forget_derived() { maybe_any_ = true; }

private:
    LateTables& late_;
    ChangeTable& change_log_;
    EditNotes& edits_;
    Statement insert_;
    Statement delete_;
    Statement up_;
    Statement down_;
    Statement any_of_inode_;
    Statement of_inode_;
    Statement last_due_in_;
    Statement owned_;
    Statement named_;
    Statement due_;
    Statement of_name_;
    Statement in_directory_;
    bool maybe_any_ = true;  // false: there is none
};

}  // namespace lumeofs::metad
