// SPDX-License-Identifier: Apache-2.0
// Inodes, the bytes of small files and symlinks, orphans and growers: rows only, no policy.
// Each change goes past the history and the sums, so that no operation can forget them.
// single-thread: the metad loop.
#pragma once

#include <algorithm>
#include <optional>
#include <vector>

#include "common/base/acl.h"
#include "common/base/file_time.h"
#include "common/base/inode_flags.h"
#include "metad/namespace/sqlite/db.h"
#include "metad/namespace/tables/attribute_changes.h"
#include "metad/namespace/tables/edit_notes.h"
#include "metad/namespace/tables/last_change.h"
#include "metad/namespace/tables/recent_rows.h"
#include "metad/namespace/tables/rows.h"

namespace lumeofs::metad {

struct ChangeNotes;
class History;
class TreeTable;
class XattrTable;

// InodeRow is large on purpose: it has one field for each stored attribute.
struct InodeRow {
    InodeId ino;
    uint32_t mode = 0;
    uint32_t nlink = 0;
    uint32_t uid = 0;
    uint32_t gid = 0;
    uint32_t rdev = 0;
    uint64_t size = 0;
    FileTime atime;
    FileTime mtime;
    Nanos ctime_ns = 0;
    Nanos btime_ns = 0;
    uint64_t version = 0;
    uint64_t truncate_generation = 0;
    bool is_inline = false;    // regular files: data (if any) is in the inline table
    InodeId parent;            // "..": the directory of one of its names, or of its last one
    uint64_t last_cookie = 0;  // directories: the last readdir cookie given
    uint64_t chunks = 0;       // map rows, those waiting for a clean-up included
    uint32_t dead_ranges = 0;  // clean-up entries that hide map rows of this inode
    uint64_t taken = 0;        // log index: who lapsed before that has no lease of it any more
    uint32_t flags = 0;        // InodeFlags
    uint64_t blocks = 0;       // of the map rows that are not hidden
    uint64_t born = 0;         // of this state of the row (history.h); the table sets it
    std::optional<Acl> acl;    // its xattr; only InodeTable::load() fills it
    // Regular files, from format 3: counts changes of the contents. It shares the column of
    // last_cookie, so that metads of format 2 can still exchange the database.
    uint64_t data_version = 0;
    // Regular files, from format 3: the end of the space that was reserved with kReservesTail.
    // It is stored negated in the column of rdev.
    uint64_t reserved_end = 0;
    // Regular files, from format 4: the changes of the contents that only appended, modulo 2^32.
    // It is stored in the upper half of the column of flags.
    uint32_t appends = 0;
    // The table sets it. It is stored in the column of is_inline, above the lowest bit.
    LastChange last_change = {};

    bool has(uint32_t any_flag) const { return (flags & any_flag) != 0; }
    uint64_t charged_size() const { return size > reserved_end ? size : reserved_end; }
    // Of a regular file: the part of charged_size() that is no hole, in whole blocks.
    uint64_t stored_size() const {
        return std::min(charged_size(), is_inline ? kInlineMax : blocks * kBlockSize);
    }
    void end_reservation() {
        flags &= ~InodeFlags::kReservesTail;
        reserved_end = 0;
    }
    bool is_dir() const;
    bool is_regular() const;
    bool is_symlink() const;
};

class InodeTable {
public:
    static constexpr const char* kCreate =
        "CREATE TABLE inode(ino INTEGER PRIMARY KEY, mode INTEGER, nlink INTEGER, uid INTEGER,"
        " gid INTEGER, rdev INTEGER, size INTEGER, atime INTEGER,"
        " mtime INTEGER, ctime INTEGER, btime INTEGER, version INTEGER,"
        " truncate_generation INTEGER, is_inline INTEGER, parent INTEGER, last_cookie INTEGER,"
        " chunks INTEGER, dead_ranges INTEGER, taken INTEGER, flags INTEGER, blocks INTEGER,"
        " born INTEGER)";
    InodeTable(Db& db,
               ChangeNotes& notes,
               EditNotes& edits,
               History& history,
               TreeTable& tree,
               XattrTable& xattrs);
    std::optional<InodeRow> load(InodeId ino);
    // Also one that only the trash has. Without its ACL.
    std::optional<InodeRow> load_any(InodeId ino);
    // New versions count as this session's from now on. Without one, they are the leader's
    // bookkeeping, and count for the session that changed the inode last.
    void set_changer(std::optional<SessionId> session) { changer_ = session; }
    void insert(const InodeRow& row);
    void update(const InodeRow& row);
    // `row` is as the change leaves it. update() notes changes of the mode, owner and group itself.
    void note_attribute_change(const InodeRow& row, std::string_view xattr);
    const AttributeChanges& attribute_changes() const { return attribute_changes_; }
    void set_atime(InodeId ino, FileTime atime);
    void take(InodeId ino, uint64_t index);
    void remove(InodeId ino);
    static InodeRow read(const Statement::Cursor& cursor, int first);
    // Rises when a directory gets another parent, or goes.
    uint64_t shape() const { return shape_; }

private:
    void before_change(const InodeRow& before, const InodeRow* after);

    ChangeNotes& notes_;
    EditNotes& edits_;
    History& history_;
    TreeTable& tree_;
    XattrTable& xattrs_;
    uint64_t shape_ = 0;
    std::optional<SessionId> changer_;
    AttributeChanges attribute_changes_;
    Statement select_;
    Statement insert_;
    Statement update_;
    Statement touch_;
    Statement take_;
    Statement delete_;
    RecentRows<InodeRow, kRecentChunksMax> recent_;  // without their ACLs
};

// Data of inline files and targets of symlinks. No row: no bytes.
class InlineTable {
public:
    static constexpr const char* kCreate =
        "CREATE TABLE inline_data(ino INTEGER PRIMARY KEY, data BLOB, born INTEGER)";
    InlineTable(Db& db, History& history);
    Bytes load(InodeId ino);
    // An empty `data` removes the row.
    void save(InodeId ino, View data);

private:
    History& history_;
    Statement select_;
    Statement replace_;
    Statement delete_;
};

// Inodes without a name that are kept because some session has them open.
class OrphanTable {
public:
    static constexpr const char* kCreate = "CREATE TABLE orphan(ino INTEGER PRIMARY KEY)";
    explicit OrphanTable(Db& db);
    bool contains(InodeId ino);
    void insert(InodeId ino);
    void remove(InodeId ino);
    std::vector<InodeId> page(InodeId after, uint32_t limit);

private:
    Statement contains_;
    Statement insert_;
    Statement delete_;
    Statement page_;
};

class GrowerTable {
public:
    static constexpr const char* kCreate =
        "CREATE TABLE grower(ino INTEGER PRIMARY KEY, session INTEGER, moving_out INTEGER);"
        "CREATE INDEX grower_session ON grower(session, ino)";
    explicit GrowerTable(Db& db);
    std::optional<GrowerRow> load(InodeId ino);
    void note_new_inode(InodeId ino) { recent_.put({ino.value}, std::nullopt); }
    void save(const GrowerRow& row);
    void remove(InodeId ino);
    std::vector<GrowerRow> page(InodeId after, uint32_t limit);
    std::vector<InodeId> of_session(SessionId session, InodeId after, uint32_t limit);

private:
    Statement select_;
    Statement replace_;
    Statement delete_;
    Statement page_;
    Statement of_session_;
    RecentRows<GrowerRow> recent_;
};

}  // namespace lumeofs::metad
