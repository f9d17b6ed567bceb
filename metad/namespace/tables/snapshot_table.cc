// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/tables/snapshot_table.h"

namespace lumeofs::metad {
namespace {

std::optional<SnapshotRow> read_snapshot(Statement::Cursor row) {
    if (!row.next() || row.blob(2).empty()) return std::nullopt;
    return SnapshotRow{row.u64(0),
                       row.id<InodeId>(1),
                       row.text(2),
                       row.i64(3),
                       {row.u64(4), row.u64(5), row.u64(6)},
                       row.u64(7)};
}

}  // namespace

SnapshotTable::SnapshotTable(Db& db)
    : select_(db, "SELECT * FROM snapshot WHERE id=?1"),
      named_(db, "SELECT * FROM snapshot WHERE root=?1 AND name=?2"),
      insert_(db, "INSERT INTO snapshot VALUES(?1,?2,?3,?4,?5,?6,?7,0)"),
      rename_(db, "UPDATE snapshot SET name=?2 WHERE id=?1"),
      hold_(db, "UPDATE snapshot SET holds=holds+?2 WHERE id=?1"),
      delete_(db, "DELETE FROM snapshot WHERE id=?1"),
      every_(db, "SELECT id, root, name FROM snapshot") {
    reload();
}

void SnapshotTable::reload() {
    live_.clear();
    removed_.clear();
    by_root_.clear();
    for (Statement::Cursor row = every_.start(); row.next();) {
        const bool is_removed = row.blob(2).empty();
        (is_removed ? removed_ : live_).insert(row.u64(0));
        if (!is_removed) by_root_[row.id<InodeId>(1)].insert(row.u64(0));
    }
}

const std::set<uint64_t>& SnapshotTable::of(InodeId root) const {
    static const std::set<uint64_t> kNone;
    const auto found = by_root_.find(root);
    return found == by_root_.end() ? kNone : found->second;
}

std::optional<SnapshotRow> SnapshotTable::load(uint64_t id) {
    return read_snapshot(select_.start(id));
}

std::optional<SnapshotRow> SnapshotTable::named(InodeId root, std::string_view name) {
    return read_snapshot(named_.start(root, name));
}

void SnapshotTable::insert(const SnapshotRow& row) {
    insert_.run(
        row.id, row.root, row.name, row.created, row.sums.files, row.sums.dirs, row.sums.bytes);
    live_.insert(row.id);
    by_root_[row.root].insert(row.id);
}

void SnapshotTable::rename(uint64_t id, std::string_view name) { rename_.run(id, name); }

void SnapshotTable::remove(const SnapshotRow& row) {
    rename(row.id, "");
    live_.erase(row.id);
    removed_.insert(row.id);
    by_root_[row.root].erase(row.id);
    if (by_root_[row.root].empty()) by_root_.erase(row.root);
}

void SnapshotTable::add_held(uint64_t id, uint64_t bytes) {
    if (bytes != 0) hold_.run(id, bytes);
}

void SnapshotTable::forget(uint64_t id) {
    delete_.run(id);
    removed_.erase(id);
}

}  // namespace lumeofs::metad
