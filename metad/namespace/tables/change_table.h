// SPDX-License-Identifier: Apache-2.0
// ChangeTable: the records of the change log, their index, and the authors of trash entries: rows
// only, no policy. The command that first turns the log on creates the tables. As with LateTables,
// the rows do not count towards kMaxRowsPerCommand.
//
// A chain is stored as 8 bytes per inode, little-endian, and an unknown uid as -1.
//
// The index finds the records of one subtree. A row for each record and ancestor would cost more
// than the change itself, so it has a row per key and *block* of 64 numbers, with a bit for each
// record. It covers exactly the blocks before that of the last number; readers scan that one.
// Keys are hashes, so a reader must check each record.
// single-thread: the metad loop.
#pragma once

#include <map>
#include <span>
#include <string_view>

#include "metad/namespace/tables/change_row.h"
#include "metad/namespace/tables/late_tables.h"

namespace lumeofs::metad {

class ChangeTable {
public:
    static constexpr const char* kCreate =
        "CREATE TABLE change(number INTEGER PRIMARY KEY, time INTEGER, kind INTEGER, ino INTEGER,"
        " type INTEGER, path BLOB, chain BLOB, old_path BLOB, old_chain BLOB, replaced INTEGER,"
        " replaced_type INTEGER, exchange INTEGER, session INTEGER, uid INTEGER,"
        " credential INTEGER, host BLOB);"
        "CREATE TABLE change_index(key INTEGER, block INTEGER, records INTEGER,"
        " PRIMARY KEY(key, block)) WITHOUT ROWID;"
        "CREATE TABLE change_head(id INTEGER PRIMARY KEY, last INTEGER, dropped INTEGER,"
        " restored INTEGER, bytes INTEGER, newest_time INTEGER, dropped_time INTEGER,"
        " early_time INTEGER, lacked_space INTEGER);"
        "CREATE TABLE trash_author(entry INTEGER PRIMARY KEY, uid INTEGER, credential INTEGER,"
        " host BLOB)";
    static constexpr uint64_t kBlockRecords = 64;

    ChangeTable(Db& db, LateTables& late);
    static bool exists_in(Db& db);
    void create();

    const ChangeLogHead& head() const { return head_; }
    ChangeLogHead& edit_head();
    void restore(const ChangeLogHead& earlier);  // after a rollback
    void write_head();                           // before a commit

    uint64_t next_number();
    void append(ChangeRow& row);                   // gives it its number
    void remove(std::span<const ChangeRow> rows);  // in ascending or descending order
    // Removes the records of the oldest block, but none that is newer than `until`. Returns the
    // last of them.
    std::optional<ChangeRow> drop_oldest(Nanos until);

    std::vector<ChangeRow> range(uint64_t first, uint64_t last);
    std::vector<ChangeRow> of_inode(InodeId ino, uint64_t after);  // it scans; the newest first
    std::optional<ChangeRow> first_from(uint64_t number);
    // The last consecutive linked records with the inode, kind and author of `like`; newest first.
    std::vector<ChangeRow> last_linked(const ChangeRow& like, size_t limit);

    // Keys that find at least the records of a subtree. Those of a path also find the renames of
    // the directories above it.
    static std::vector<uint64_t> keys_below(InodeId directory);
    static std::vector<uint64_t> keys_at(std::string_view path);
    struct Block {
        uint64_t number = 0;
        uint64_t records = 0;  // a bit for each
    };
    // The nearest indexed block with one of the keys, beginning with `from`.
    std::optional<Block> find_block(std::span<const uint64_t> keys, uint64_t from, bool backwards);

    void save_trash_author(uint64_t entry, const ChangeAuthor& author);
    void remove_trash_author(uint64_t entry);
    std::optional<ChangeAuthor> trash_author(uint64_t entry);

    // The places of directories; changes.h keeps them right.
    std::map<InodeId, ChangePlace> known_places;

private:
    template <typename... Args>
    std::vector<ChangeRow> select(const char* sql, const Args&... args);
    std::vector<ChangeRow> rows_of_block(uint64_t block);
    void reindex(uint64_t block,
                 std::span<const ChangeRow> before,
                 std::span<const ChangeRow> after);

    Db& db_;
    LateTables& late_;
    ChangeLogHead head_;
    bool is_head_dirty_ = false;
};

}  // namespace lumeofs::metad
