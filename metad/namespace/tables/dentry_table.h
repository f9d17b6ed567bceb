// SPDX-License-Identifier: Apache-2.0
// Names in directories: rows only, no policy. Names are bytes, compared as bytes.
//
// Each entry has a cookie, unique in its directory and never used twice there: where a readdir goes
// on. An entry keeps its cookie while it keeps its directory.
// single-thread: the metad loop.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/xattr_set.h"
#include "metad/namespace/tables/inode_table.h"

namespace lumeofs::metad {

struct DentryRow {
    InodeId parent;
    std::string name;
    InodeId ino;
    uint32_t type =
        0;  // the S_IFMT bits, shifted right by 12 (as d_type); 15 is kept for junctions
    uint64_t cookie = 0;
};

class DentryTable {
public:
    static constexpr const char* kCreate =
        "CREATE TABLE dentry(parent INTEGER, name BLOB, ino INTEGER, type INTEGER,"
        " cookie INTEGER, born INTEGER, PRIMARY KEY(parent, name))"
        " WITHOUT ROWID;"
        "CREATE UNIQUE INDEX dentry_cookie ON dentry(parent, cookie)";
    static constexpr const char* kCreateByInode = "CREATE INDEX dentry_ino ON dentry(ino)";
    DentryTable(Db& db, ChangeNotes& notes, EditNotes& edits, History& history);
    std::optional<DentryRow> load(InodeId parent, std::string_view name);
    void insert(const DentryRow& row);
    // Points an existing name to another inode; the cookie stays.
    void update(const DentryRow& row);
    void remove(InodeId parent, std::string_view name);
    bool empty(InodeId parent);
    // A name of `ino` in the first directory after `after` that has one.
    std::optional<Place> place_of(InodeId ino, InodeId after = {});
    std::vector<Place> places_of(InodeId ino, uint32_t limit);

    struct Entry {
        DentryRow dentry;
        std::optional<InodeRow> inode;
    };
    // Ascending by cookie. With `plus` the inodes too.
    std::vector<Entry> page(InodeId parent, uint64_t after_cookie, uint32_t limit, bool plus);
    // Ascending by name, starting with `from`.
    Statement::Cursor by_name(InodeId parent, const std::string& from) {
        return by_name_.start(parent, from);
    }
    static DentryRow read(const Statement::Cursor& cursor);  // from its first five columns

private:
    void note_edit(InodeId parent, std::string_view name, NameEdit::Target after);

    ChangeNotes& notes_;
    EditNotes& edits_;
    History& history_;
    Statement select_;
    Statement insert_;
    Statement update_;
    Statement delete_;
    Statement any_;
    Statement place_;
    Statement places_;
    Statement page_;
    Statement page_plus_;
    Statement by_name_;
    Statement touch_inode_;
    const Db& db_;
    RecentRows<DentryRow> recent_;  // by a hash of the name; inode 0: there is no such name
};

class XattrTable {
public:
    static constexpr const char* kCreate =
        "CREATE TABLE xattr(ino INTEGER, name BLOB, value BLOB, born INTEGER, PRIMARY KEY(ino,"
        " name)) WITHOUT ROWID";
    XattrTable(Db& db, EditNotes& edits, History& history);
    std::optional<Bytes> load(InodeId ino, std::string_view name);
    void save(InodeId ino, std::string_view name, View value);
    void remove(InodeId ino, std::string_view name);
    std::vector<std::string> names(InodeId ino, uint32_t limit);
    struct Size {
        uint64_t bytes = 0;   // of names and values
        uint64_t listed = 0;  // by listxattr(2)
    };
    Size size(InodeId ino);
    XattrSet summary(InodeId ino);
    void note_new_inode(InodeId ino) { summaries_.put({ino.value}, XattrSet::none()); }

private:
    EditNotes& edits_;
    History& history_;
    Statement select_;
    Statement replace_;
    Statement delete_;
    Statement names_;
    Statement total_;
    Statement all_;
    RecentRows<XattrSet> summaries_;
};

}  // namespace lumeofs::metad
