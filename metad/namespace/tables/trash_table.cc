// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/tables/trash_table.h"

#include <algorithm>

namespace lumeofs::metad {
namespace {

std::vector<TrashRow> read_entries(Statement::Cursor cursor) {
    std::vector<TrashRow> found;
    while (cursor.next()) {
        found.push_back({cursor.u64(0),
                         cursor.i64(1),
                         cursor.id<InodeId>(2),
                         cursor.id<InodeId>(3),
                         cursor.text(4),
                         FileTime(cursor.u64(5)),
                         FileTime(cursor.u64(6))});
    }
    return found;
}

std::optional<TrashRow> first_entry(std::vector<TrashRow> rows) {
    return rows.empty() ? std::nullopt : std::optional(std::move(rows.front()));
}

}  // namespace

TrashTable::TrashTable(Db& db, LateTables& late, ChangeTable& change_log, EditNotes& edits)
    : late_(late),
      change_log_(change_log),
      edits_(edits),
      insert_(db, "INSERT INTO trash VALUES(?1,?2,?3,?4,?5,?6,?7)"),
      delete_(db, "DELETE FROM trash WHERE entry=?1"),
      up_(db, "SELECT * FROM trash WHERE entry>?1 AND entry<?2 ORDER BY entry LIMIT ?3"),
      down_(db, "SELECT * FROM trash WHERE entry<?1 ORDER BY entry DESC LIMIT ?2"),
      any_of_inode_(db, "SELECT 1 FROM trash WHERE ino=?1 LIMIT 1"),
      of_inode_(db,
                "SELECT * FROM trash INDEXED BY trash_ino WHERE ino=?1 AND entry>?2 AND entry<?3"
                " ORDER BY entry DESC"),
      last_due_in_(db,
                   "SELECT max(until) FROM (SELECT until FROM trash INDEXED BY trash_name"
                   " WHERE parent=?1 ORDER BY name LIMIT 64)"),
      owned_(db,
             "SELECT t.* FROM (SELECT * FROM trash WHERE parent=?1 AND name=?2"
             " ORDER BY entry DESC LIMIT 1000) t CROSS JOIN inode i ON i.ino=t.ino"
             " WHERE i.uid=?3 ORDER BY t.entry DESC LIMIT 1"),
      named_(db, "SELECT * FROM trash WHERE parent=?1 AND name=?2 ORDER BY entry DESC LIMIT 1"),
      due_(db, "SELECT * FROM trash ORDER BY until, entry LIMIT 1"),
      of_name_(db,
               "SELECT * FROM trash INDEXED BY trash_name WHERE parent=?1 AND name=?2"
               " AND entry<=?3 ORDER BY entry DESC LIMIT ?4"),
      in_directory_(db,
                    "SELECT * FROM trash INDEXED BY trash_name WHERE parent=?1"
                    " AND (name, entry)>(?2, ?3) ORDER BY name, entry LIMIT ?4") {
    maybe_any_ = next_due().has_value();
}

void TrashTable::insert(TrashRow row, bool is_young) {
    // Entries from far ahead are of a clock that was wrong.
    const uint64_t far_ahead = row.entry + kSecond;
    if (const auto last = first_entry(newest_first(far_ahead, 1)))
        row.entry = std::max(row.entry, last->entry + 1);
    while (row.entry >= far_ahead && load(row.entry)) ++row.entry;
    insert_.run(row.entry,
                row.until,
                row.ino,
                row.parent,
                row.name,
                row.mtime_before.bits(),
                row.mtime_after.bits());
    if (is_young) late_.change("INSERT INTO young_trash VALUES(?1)", row.entry);
    if (edits_.is_on) edits_.trashed.push_back(row.entry);
    maybe_any_ = true;
}

void TrashTable::remove(uint64_t entry) {
    delete_.run(entry);
    late_.change("DELETE FROM young_trash WHERE entry=?1", entry);
    change_log_.remove_trash_author(entry);
    std::erase(edits_.trashed, entry);
}

std::vector<TrashRow> TrashTable::oldest_young(uint64_t before, uint32_t limit) {
    std::vector<TrashRow> found;
    const auto add = [&](const Statement::Cursor& row) {
        if (std::optional<TrashRow> entry = load(row.u64(0))) found.push_back(std::move(*entry));
    };
    late_.select(
        "SELECT entry FROM young_trash WHERE entry<?1 ORDER BY entry LIMIT ?2", add, before, limit);
    return found;
}

std::optional<TrashRow> TrashTable::load(uint64_t entry) {
    if (entry == 0 || entry >= kEnd) return std::nullopt;
    return first_entry(oldest_first(entry - 1, entry + 1, 1));
}

bool TrashTable::keeps(InodeId ino) { return maybe_any_ && any_of_inode_.start(ino).next(); }

Nanos TrashTable::names_kept_until(InodeId dir) {
    if (!maybe_any_) return 0;
    Statement::Cursor latest = last_due_in_.start(dir);
    return latest.next() ? latest.i64(0) : 0;
}

std::optional<TrashRow> TrashTable::last_named(InodeId parent, std::string_view name) {
    return first_entry(read_entries(named_.start(parent, name)));
}

std::optional<TrashRow> TrashTable::last_owned(uint32_t uid,
                                               InodeId parent,
                                               std::string_view name) {
    return first_entry(read_entries(owned_.start(parent, name, uid)));
}

std::optional<TrashRow> TrashTable::next_due() {
    std::optional<TrashRow> row =
        maybe_any_ ? first_entry(read_entries(due_.start())) : std::nullopt;
    maybe_any_ = row.has_value();
    return row;
}

std::vector<TrashRow> TrashTable::oldest_first(uint64_t after, uint64_t before, uint32_t limit) {
    return read_entries(up_.start(after, before, limit));
}

std::vector<TrashRow> TrashTable::newest_first(uint64_t before, uint32_t limit) {
    return read_entries(down_.start(before, limit));
}

std::vector<TrashRow> TrashTable::of_inode(InodeId ino, uint64_t after, uint64_t before) {
    return read_entries(of_inode_.start(ino, after, before));
}

std::vector<TrashRow> TrashTable::of_name(const TrashRow& newest, uint32_t limit) {
    return read_entries(of_name_.start(newest.parent, newest.name, newest.entry, limit));
}

std::vector<TrashRow> TrashTable::next_in_directory(const TrashRow& after, uint32_t limit) {
    return read_entries(in_directory_.start(after.parent, after.name, after.entry, limit));
}

uint64_t TrashTable::young_before_newest(uint64_t count) {
    uint64_t entry = 0;
    late_.select(
        "SELECT entry FROM young_trash ORDER BY entry DESC LIMIT 1 OFFSET ?1",
        [&entry](const Statement::Cursor& row) { entry = row.u64(0); },
        count);
    return entry;
}

}  // namespace lumeofs::metad
