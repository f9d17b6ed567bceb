// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/tables/moment.h"

#include "metad/namespace/tables/live_map.h"

namespace lumeofs::metad {

// Of the live table, and of the old one.
#define LFS_PAST(columns, table, where)                                                        \
    "SELECT " columns " FROM " table " WHERE " where " AND born<=?2 UNION ALL SELECT " columns \
    " FROM old_" table " WHERE " where " AND born<=?2 AND died>?2"

PastStatements::PastStatements(Db& db)
    : dentry(db, LFS_PAST("parent, name, ino, type, cookie", "dentry", "parent=?1 AND name=?3")),
      page(db,
           LFS_PAST("parent, name, ino, type, cookie",
                    "dentry",
                    "parent=?1 AND cookie>?3 AND cookie<=?4") " ORDER BY cookie LIMIT ?5"),
      by_name(db,
              LFS_PAST("parent, name, ino, type, cookie",
                       "dentry",
                       "parent=?1 AND name>=?3") " ORDER BY name"),
      xattr(db, LFS_PAST("value", "xattr", "ino=?1 AND name=?3")),
      xattr_names(db, LFS_PAST("name", "xattr", "ino=?1 AND name>x''") " ORDER BY name LIMIT ?3"),
      inline_data(db, LFS_PAST("data", "inline_data", "ino=?1")),
      // A piece that was hidden after the snapshot still counts.
      pieces(db,
             "SELECT idx, chunk, valid_to, born, blocks FROM map m WHERE ino=?1 AND born<=?2"
             " AND idx BETWEEN ?3 AND ?4 AND NOT EXISTS (SELECT 1 FROM cleanup k WHERE k.ino=?1"
             " AND kind=1 AND idx BETWEEN first AND last AND stamp>m.born AND stamp<=?2)"
             " UNION ALL SELECT idx, chunk, valid_to, born, blocks FROM old_map WHERE ino=?1"
             " AND born<=?2 AND died>?2 AND idx BETWEEN ?3 AND ?4 ORDER BY idx LIMIT ?5"),
      places(db, LFS_PAST("parent, name", "dentry", "ino=?1")),
      live_pieces(db,
                  "SELECT ino, idx, chunk, born, ?4, 0 FROM map WHERE (ino, idx)>(?1, ?2)"
                  " ORDER BY ino, idx LIMIT ?3"),
      old_pieces(db,
                 "SELECT ino, idx, chunk, born, died, rowid FROM old_map WHERE rowid>?1"
                 " ORDER BY rowid LIMIT ?2"),
      previous_keep(db, "SELECT keep FROM old_inode WHERE keep<?1 ORDER BY keep DESC LIMIT 1"),
      old_inodes(db,
                 "SELECT rowid, ino, mode, born, died FROM old_inode INDEXED BY old_inode_keep"
                 " WHERE keep=?1 AND rowid<?2 ORDER BY rowid DESC") {}

bool is_in_snapshot(Tables& t, InodeId ino, uint64_t snapshot) {
    return t.snapshots.all().contains(snapshot) &&
           t.history.cover(ino, snapshot, snapshot + 1) != 0;
}

std::optional<InodeRow> Moment::inode(InodeId ino) const {
    if (is_live()) return t_.inodes.load(ino);
    std::optional<InodeRow> row;
    if (!is_past()) {
        row = t_.inodes.load_any(ino);
    } else if (const auto then = t_.history.version(ino, view_); then && then->died > view_) {
        row = then->row;
    }
    if (row && row->has(InodeFlags::kAcl))
        row->acl = Acl::parse(xattr(ino, kAclName).value_or(Bytes()));
    return row;
}

std::optional<DentryRow> Moment::dentry(InodeId parent, std::string_view name) const {
    if (is_live()) return t_.dentries.load(parent, name);
    if (!is_past()) return std::nullopt;
    Statement::Cursor row = t_.past.dentry.start(parent, view_, name);
    return row.next() ? std::optional(DentryTable::read(row)) : std::nullopt;
}

std::vector<DentryTable::Entry> Moment::page(const InodeRow& dir,
                                             uint64_t after_cookie,
                                             uint32_t limit,
                                             bool plus) const {
    if (is_live()) return t_.dentries.page(dir.ino, after_cookie, limit, plus);
    std::vector<DentryTable::Entry> found;
    if (!is_past()) return found;
    Statement::Cursor row =
        t_.past.page.start(dir.ino, view_, after_cookie, dir.last_cookie, limit);
    while (row.next()) {
        const DentryRow name = DentryTable::read(row);
        found.push_back({name, plus ? inode(name.ino) : std::nullopt});
    }
    return found;
}

Statement::Cursor Moment::by_name(InodeId dir, const std::string& from) const {
    if (is_past()) return t_.past.by_name.start(dir, view_, from);
    return t_.dentries.by_name(is_live() ? dir : InodeId{}, from);
}

std::optional<Bytes> Moment::xattr(InodeId ino, std::string_view name) const {
    if (!is_past()) return t_.xattrs.load(ino, name);
    Statement::Cursor row = t_.past.xattr.start(ino, view_, name);
    if (!row.next()) return std::nullopt;
    return Bytes(row.blob(0).begin(), row.blob(0).end());
}

std::vector<std::string> Moment::xattr_names(InodeId ino, uint32_t limit) const {
    if (!is_past()) return t_.xattrs.names(ino, limit);
    std::vector<std::string> found;
    for (Statement::Cursor row = t_.past.xattr_names.start(ino, view_, limit); row.next();)
        found.push_back(row.text(0));
    return found;
}

Bytes Moment::inline_data(InodeId ino) const {
    if (!is_past()) return t_.inline_data.load(ino);
    Statement::Cursor row = t_.past.inline_data.start(ino, view_);
    return row.next() ? Bytes(row.blob(0).begin(), row.blob(0).end()) : Bytes();
}

std::vector<MapRow> Moment::pieces(
    const InodeRow& file, uint32_t first, uint32_t last, uint32_t limit, uint32_t* next) const {
    if (!is_past()) return live_range(t_, file, first, last, limit, next);
    std::vector<MapRow> found;
    *next = 0;
    Statement::Cursor row = t_.past.pieces.start(file.ino, view_, first, last, limit + 1);
    while (row.next()) {
        if (found.size() == limit) {
            *next = row.u32(0);
            break;
        }
        found.push_back(
            {file.ino, row.u32(0), row.id<ChunkId>(1), row.u64(2), row.u64(3), row.u32(4)});
    }
    return found;
}

}  // namespace lumeofs::metad
