// SPDX-License-Identifier: Apache-2.0
// History: the rows that snapshots still need.
//
// A row of an inode, a name, an xattr, inline data or a piece lives in [born, died); both are log
// indices. Snapshot S shows the rows with born <= S < died. Before a row changes, its table tells
// the history. If a snapshot *covers* the row, a copy goes into the table old_X, and `keep` names
// the newest such snapshot. Taking a snapshot is thus one row, and all else is paid row by row.
//
//   I18  A snapshot shows the same for as long as it is there.
//   I19  An old row is covered by its `keep`. Without snapshots there is no old row.
//
// S covers an inode if the inode was below the root of S at that time. The rows of that time say
// where it was, and each of them is live or was kept for S [73 moved out, then removed]. So the
// order of the changes in one command does not matter.
// While there is no snapshot, rows are born at 0: every later one shows them.
// single-thread: the metad loop.
#pragma once

#include <array>
#include <map>
#include <string_view>
#include <tuple>
#include <vector>

#include "metad/namespace/tables/chunk_table.h"
#include "metad/namespace/tables/inode_table.h"
#include "metad/namespace/tables/snapshot_table.h"
#include "metad/namespace/tables/state_table.h"

namespace lumeofs::metad {

class History {
public:
    // Each has the columns of its live table behind `died` and `keep`.
    static constexpr const char* kCreate =
        "CREATE TABLE old_inode(died INTEGER, keep INTEGER, ino INTEGER, mode INTEGER,"
        " nlink INTEGER, uid INTEGER, gid INTEGER, rdev INTEGER, size INTEGER, atime INTEGER,"
        " mtime INTEGER, ctime INTEGER, btime INTEGER, version INTEGER,"
        " truncate_generation INTEGER, is_inline INTEGER, parent INTEGER, last_cookie INTEGER,"
        " chunks INTEGER, dead_ranges INTEGER, taken INTEGER, flags INTEGER, blocks INTEGER,"
        " born INTEGER, UNIQUE(ino, died));"
        "CREATE TABLE old_dentry(died INTEGER, keep INTEGER, parent INTEGER, name BLOB,"
        " ino INTEGER, type INTEGER, cookie INTEGER, born INTEGER, UNIQUE(parent, cookie, died));"
        "CREATE INDEX old_dentry_name ON old_dentry(parent, name, died);"
        "CREATE INDEX old_dentry_ino ON old_dentry(ino, died);"
        "CREATE TABLE old_xattr(died INTEGER, keep INTEGER, ino INTEGER, name BLOB, value BLOB,"
        " born INTEGER, UNIQUE(ino, name, died));"
        "CREATE TABLE old_inline_data(died INTEGER, keep INTEGER, ino INTEGER, data BLOB,"
        " born INTEGER, UNIQUE(ino, died));"
        "CREATE TABLE old_map(died INTEGER, keep INTEGER, ino INTEGER, idx INTEGER, chunk INTEGER,"
        " valid_to INTEGER, born INTEGER, blocks INTEGER, UNIQUE(ino, idx, died));"
        "CREATE INDEX old_inode_keep ON old_inode(keep);"
        "CREATE INDEX old_dentry_keep ON old_dentry(keep);"
        "CREATE INDEX old_xattr_keep ON old_xattr(keep);"
        "CREATE INDEX old_inline_data_keep ON old_inline_data(keep);"
        "CREATE INDEX old_map_keep ON old_map(keep)";
    static constexpr uint64_t kNever = INT64_MAX;

    History(Db& db, const State& state, SnapshotTable& snapshots, InodeTable& inodes);

    // `born` of a row that is written now.
    uint64_t stamp() const { return snapshots_.all().empty() ? 0 : state_.applied; }
    // Before the row, if it is there, changes or goes.
    void keep_inode(const InodeRow& row);
    void keep_dentry(InodeId parent, std::string_view name);
    void keep_xattr(InodeId ino, std::string_view name);
    void keep_inline(InodeId ino);
    // For all snapshots of an inode that is being freed (metad/namespace/retention/freed_rules.h).
    void keep_rule(InodeId ino, View encoded);
    // True: the old row names the chunk now.
    bool keep_piece(const MapRow& row);
    // Changes of the database by all these: one or two for a row.
    uint64_t changes() const { return changes_; }

    // The newest snapshot in [from, to) that covers the inode; 0: none does.
    uint64_t cover(InodeId ino, uint64_t from, uint64_t to = kNever);
    // The row of the inode at that time, or else its last one before it. Without its ACL.
    struct Version {
        InodeRow row;
        uint64_t died = kNever;
    };
    std::optional<Version> version(InodeId ino, uint64_t at);

    // One row that was kept for a removed snapshot is handed on to an older one, or goes.
    struct Step {
        bool found = false;
        ChunkId released = {};  // a reference to it has gone
    };
    Step hand_on(uint64_t removed);

    // One sentence for each old row that breaks I19.
    std::vector<std::string> check();
    uint64_t count();
    void forget_derived() { covers_.clear(); }

private:
    enum Kind { kInodes, kDentries, kXattrs, kInlineData, kPieces, kKinds };
    struct Old {
        Old(Db& db, Kind kind);
        Statement live;  // born and bytes, by its key
        Statement copy;
        Statement next;  // of a snapshot
        Statement hand_on;
        Statement remove;
    };
    struct Span {
        InodeId ino;
        uint64_t from = 0, to = 0;
        auto operator<=>(const Span&) const = default;
    };

    template <typename... Key>
    bool keep(Kind kind, uint64_t died, InodeId subject, const Key&... key);
    bool narrow(Span& span) const;
    uint64_t cover_of_directory(Span span);
    void add_places(const Version& version, const Span& span, std::vector<Span>* places);

    Db& db_;
    const State& state_;
    SnapshotTable& snapshots_;
    InodeTable& inodes_;
    std::array<Old, kKinds> old_;
    Statement version_at_;
    Statement version_before_;
    Statement places_;
    Statement hidden_since_;
    Statement insert_rule_;
    uint64_t changes_ = 0;
    // Of directories. The past does not change, so an answer holds while its snapshot is there.
    std::map<Span, uint64_t> covers_;
};

}  // namespace lumeofs::metad
