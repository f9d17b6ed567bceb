// SPDX-License-Identifier: Apache-2.0
// SnapshotTable: the snapshots: rows only, no policy. Their numbers and roots are kept in memory.
// A snapshot that was removed has no name. Its row stays until the history has nothing for it.
// single-thread: the metad loop.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string_view>
#include <vector>

#include "metad/namespace/sqlite/db.h"
#include "metad/namespace/tables/rows.h"

namespace lumeofs::metad {

class SnapshotTable {
public:
    static constexpr const char* kCreate =
        "CREATE TABLE snapshot(id INTEGER PRIMARY KEY, root INTEGER, name BLOB, created INTEGER,"
        " files INTEGER, dirs INTEGER, bytes INTEGER, holds INTEGER);"
        "CREATE INDEX snapshot_name ON snapshot(root, name)";
    explicit SnapshotTable(Db& db);
    void reload();

    // --- of those that are not removed
    const std::set<uint64_t>& all() const { return live_; }
    const std::set<uint64_t>& of(InodeId root) const;
    std::optional<SnapshotRow> load(uint64_t id);
    std::optional<SnapshotRow> named(InodeId root, std::string_view name);
    void insert(const SnapshotRow& row);
    void rename(uint64_t id, std::string_view name);
    void remove(const SnapshotRow& row);

    void add_held(uint64_t id, uint64_t bytes);
    const std::set<uint64_t>& removed() const { return removed_; }
    void forget(uint64_t id);  // one of them

private:
    Statement select_;
    Statement named_;
    Statement insert_;
    Statement rename_;
    Statement hold_;
    Statement delete_;
    Statement every_;
    std::set<uint64_t> live_, removed_;
    std::map<InodeId, std::set<uint64_t>> by_root_;
};

}  // namespace lumeofs::metad
