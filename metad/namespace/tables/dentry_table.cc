// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/tables/dentry_table.h"

#include "common/base/checksum.h"
#include "metad/namespace/tables/history.h"

namespace lumeofs::metad {

static RecentRows<DentryRow>::Key dentry_key(InodeId parent, std::string_view name) {
    return {parent.value, static_cast<uint32_t>(checksum_seeded(as_view(name), 0))};
}

DentryTable::DentryTable(Db& db, ChangeNotes& notes, EditNotes& edits, History& history)
    : notes_(notes),
      edits_(edits),
      history_(history),
      select_(db, "SELECT parent, name, ino, type, cookie FROM dentry WHERE parent=?1 AND name=?2"),
      insert_(db, "INSERT INTO dentry VALUES(?1,?2,?3,?4,?5,?6)"),
      update_(db, "UPDATE dentry SET ino=?3, type=?4, born=?5 WHERE parent=?1 AND name=?2"),
      delete_(db, "DELETE FROM dentry WHERE parent=?1 AND name=?2"),
      any_(db, "SELECT 1 FROM dentry WHERE parent=?1 LIMIT 1"),
      place_(db,
             "SELECT parent, name FROM dentry INDEXED BY dentry_ino WHERE ino=?1 AND parent>?2"
             " ORDER BY parent, name LIMIT 1"),
      places_(db,
              "SELECT parent, name FROM dentry INDEXED BY dentry_ino WHERE ino=?1"
              " ORDER BY parent, name LIMIT ?2"),
      page_(db,
            "SELECT parent, name, ino, type, cookie FROM dentry WHERE parent=?1 AND cookie>?2"
            " ORDER BY cookie LIMIT ?3"),
      page_plus_(db,
                 "SELECT d.parent, d.name, d.ino, d.type, d.cookie, i.* FROM dentry d"
                 " JOIN inode i ON i.ino=d.ino WHERE d.parent=?1 AND d.cookie>?2"
                 " ORDER BY d.cookie LIMIT ?3"),
      by_name_(db,
               "SELECT parent, name, ino, type, cookie FROM dentry WHERE parent=?1 AND name>=?2"
               " ORDER BY name"),
      touch_inode_(db, "SELECT 1 FROM inode WHERE ino=?1"),
      db_(db),
      recent_(db) {}

DentryRow DentryTable::read(const Statement::Cursor& cursor) {
    DentryRow row;
    row.parent = cursor.id<InodeId>(0);
    row.name = cursor.text(1);
    row.ino = cursor.id<InodeId>(2);
    row.type = cursor.u32(3);
    row.cookie = cursor.u64(4);
    return row;
}

std::optional<DentryRow> DentryTable::load(InodeId parent, std::string_view name) {
    const auto key = dentry_key(parent, name);
    if (const DentryRow* other = recent_.find(key); other && other->name != name)
        recent_.forget(key);
    std::optional<DentryRow> row = recent_.load(key, [&] {
        Statement::Cursor cursor = select_.start(parent, name);
        return cursor.next() ? read(cursor) : DentryRow{parent, std::string(name), {}};
    });
    if (!row->ino) row.reset();
    return row;
}

void DentryTable::note_edit(InodeId parent, std::string_view name, NameEdit::Target after) {
    if (!edits_.is_on) return;
    const DentryRow before = load(parent, name).value_or(DentryRow());
    edits_.names.push_back({parent, std::string(name), {before.ino, before.type}, after});
}

void DentryTable::insert(const DentryRow& row) {
    if (edits_.is_on) edits_.names.push_back({row.parent, row.name, {}, {row.ino, row.type}});
    recent_.forget(dentry_key(row.parent, row.name));
    insert_.run(row.parent, row.name, row.ino, row.type, row.cookie, history_.stamp());
}
void DentryTable::update(const DentryRow& row) {
    note_edit(row.parent, row.name, {row.ino, row.type});
    notes_.inodes.emplace_back(row.ino, row.parent);  // a walk may have passed this cookie
    recent_.forget(dentry_key(row.parent, row.name));
    history_.keep_dentry(row.parent, row.name);
    update_.run(row.parent, row.name, row.ino, row.type, history_.stamp());
}
void DentryTable::remove(InodeId parent, std::string_view name) {
    note_edit(parent, name, {});
    history_.keep_dentry(parent, name);
    recent_.forget(dentry_key(parent, name));
    delete_.run(parent, name);
}

bool DentryTable::empty(InodeId parent) {
    Statement::Cursor cursor = any_.start(parent);
    return !cursor.next();
}

std::optional<Place> DentryTable::place_of(InodeId ino, InodeId after) {
    Statement::Cursor cursor = place_.start(ino, after);
    if (!cursor.next()) return std::nullopt;
    return Place{cursor.id<InodeId>(0), cursor.text(1)};
}

std::vector<Place> DentryTable::places_of(InodeId ino, uint32_t limit) {
    std::vector<Place> found;
    for (Statement::Cursor row = places_.start(ino, limit); row.next();)
        found.push_back({row.id<InodeId>(0), row.text(1)});
    return found;
}

std::vector<DentryTable::Entry> DentryTable::page(InodeId parent,
                                                  uint64_t after_cookie,
                                                  uint32_t limit,
                                                  bool plus) {
    std::vector<Entry> found;
    Statement::Cursor cursor = (plus ? page_plus_ : page_).start(parent, after_cookie, limit);
    while (cursor.next()) {
        Entry entry{read(cursor), std::nullopt};
        if (plus) entry.inode = InodeTable::read(cursor, 5);
        found.push_back(std::move(entry));
    }
    if (!plus || !db_.is_void()) return found;
    // The join has stopped at its first missing page. Find the next ones, to load them in parallel.
    const uint64_t reached = found.empty() ? after_cookie : found.back().dentry.cookie;
    const uint32_t left = limit - static_cast<uint32_t>(found.size());
    for (Statement::Cursor rest = page_.start(parent, reached, left); rest.next();)
        touch_inode_.run(rest.id<InodeId>(2));
    return found;
}

XattrTable::XattrTable(Db& db, EditNotes& edits, History& history)
    : edits_(edits),
      history_(history),
      select_(db, "SELECT value FROM xattr WHERE ino=?1 AND name=?2"),
      replace_(db,
               "INSERT INTO xattr VALUES(?1,?2,?3,?4) ON CONFLICT(ino, name) DO UPDATE"
               " SET value=?3, born=?4"),
      delete_(db, "DELETE FROM xattr WHERE ino=?1 AND name=?2"),
      names_(db, "SELECT name FROM xattr WHERE ino=?1 ORDER BY name LIMIT ?2"),
      total_(db,
             "SELECT sum(length(name) + length(value)), sum(length(name) + 1) FROM xattr WHERE "
             "ino=?1"),
      all_(db, "SELECT name, value FROM xattr WHERE ino=?1 ORDER BY name"),
      summaries_(db) {}

XattrSet XattrTable::summary(InodeId ino) {
    return *summaries_.load({ino.value}, [&] {
        XattrSet set = XattrSet::none();
        for (Statement::Cursor row = all_.start(ino); set.is_complete() && row.next();)
            set = set.with(row.text(0), row.blob(1));
        if (set.is_complete()) return set;
        for (const std::string_view name : {kAclName, kDefaultAclName}) {
            if (const std::optional<Bytes> acl = load(ino, name)) set = set.with(name, View(*acl));
        }
        return set;
    });
}

std::optional<Bytes> XattrTable::load(InodeId ino, std::string_view name) {
    Statement::Cursor cursor = select_.start(ino, name);
    if (!cursor.next()) return std::nullopt;
    const View value = cursor.blob(0);
    return Bytes(value.begin(), value.end());
}
void XattrTable::save(InodeId ino, std::string_view name, View value) {
    edits_.note(ino, InodeEdit::attributes);
    history_.keep_xattr(ino, name);
    replace_.run(ino, name, value, history_.stamp());
    summaries_.forget({ino.value});
}
void XattrTable::remove(InodeId ino, std::string_view name) {
    edits_.note(ino, InodeEdit::attributes);
    history_.keep_xattr(ino, name);
    delete_.run(ino, name);
    summaries_.forget({ino.value});
}

std::vector<std::string> XattrTable::names(InodeId ino, uint32_t limit) {
    std::vector<std::string> found;
    Statement::Cursor cursor = names_.start(ino, limit);
    while (cursor.next()) found.push_back(cursor.text(0));
    return found;
}

XattrTable::Size XattrTable::size(InodeId ino) {
    Statement::Cursor cursor = total_.start(ino);
    return cursor.next() ? Size{cursor.u64(0), cursor.u64(1)} : Size();
}

}  // namespace lumeofs::metad
