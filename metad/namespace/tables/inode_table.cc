// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/tables/inode_table.h"

#include <sys/stat.h>

#include "metad/namespace/tables/dentry_table.h"
#include "metad/namespace/tables/history.h"
#include "metad/namespace/tables/tree_table.h"

namespace lumeofs::metad {

bool InodeRow::is_dir() const { return S_ISDIR(mode); }
bool InodeRow::is_regular() const { return S_ISREG(mode); }
bool InodeRow::is_symlink() const { return S_ISLNK(mode); }

InodeTable::InodeTable(Db& db,
                       ChangeNotes& notes,
                       EditNotes& edits,
                       History& history,
                       TreeTable& tree,
                       XattrTable& xattrs)
    : notes_(notes),
      edits_(edits),
      history_(history),
      tree_(tree),
      xattrs_(xattrs),
      select_(db, "SELECT * FROM inode WHERE ino=?1"),
      insert_(db,
              "INSERT INTO inode VALUES(?1,?2,?3,?4,?5,?6,?7,?8,?9,?10,?11,?12,?13,?14,?15,"
              "?16,?17,?18,?19,?20,?21,?22)"),
      update_(db,
              "UPDATE inode SET mode=?2, nlink=?3, uid=?4, gid=?5, rdev=?6, size=?7, atime=?8,"
              " mtime=?9, ctime=?10, btime=?11, version=?12, truncate_generation=?13,"
              " is_inline=?14, parent=?15, last_cookie=?16, chunks=?17, dead_ranges=?18,"
              " taken=?19, flags=?20, blocks=?21, born=?22 WHERE ino=?1"),
      touch_(db, "UPDATE inode SET atime=?2, born=?3 WHERE ino=?1"),
      take_(db, "UPDATE inode SET taken=?2 WHERE ino=?1"),
      delete_(db, "DELETE FROM inode WHERE ino=?1"),
      recent_(db) {}

InodeRow InodeTable::read(const Statement::Cursor& cursor, int first) {
    InodeRow row;
    int column = first;
    row.ino = cursor.id<InodeId>(column++);
    row.mode = cursor.u32(column++);
    row.nlink = cursor.u32(column++);
    row.uid = cursor.u32(column++);
    row.gid = cursor.u32(column++);
    const int64_t device = cursor.i64(column++);
    row.rdev = device < 0 ? 0 : static_cast<uint32_t>(device);
    row.reserved_end = device < 0 ? -static_cast<uint64_t>(device) : 0;
    row.size = cursor.u64(column++);
    row.atime = FileTime(cursor.u64(column++));
    row.mtime = FileTime(cursor.u64(column++));
    row.ctime_ns = cursor.i64(column++);
    row.btime_ns = cursor.i64(column++);
    row.version = cursor.u64(column++);
    row.truncate_generation = cursor.u64(column++);
    const uint64_t packed = cursor.u64(column++);
    row.is_inline = (packed & 1) != 0;
    row.last_change = LastChange::unpacked(packed >> 1);
    row.parent = cursor.id<InodeId>(column++);
    (row.is_regular() ? row.data_version : row.last_cookie) = cursor.u64(column++);
    row.chunks = cursor.u64(column++);
    row.dead_ranges = cursor.u32(column++);
    row.taken = cursor.u64(column++);
    const uint64_t flags = cursor.u64(column++);
    row.flags = static_cast<uint32_t>(flags);
    row.appends = static_cast<uint32_t>(flags >> 32);
    row.blocks = cursor.u64(column++);
    row.born = cursor.u64(column++);
    return row;
}

std::optional<InodeRow> InodeTable::load_any(InodeId ino) {
    return recent_.load({ino.value}, [&] {
        Statement::Cursor cursor = select_.start(ino);
        return cursor.next() ? std::optional(read(cursor, 0)) : std::nullopt;
    });
}

std::optional<InodeRow> InodeTable::load(InodeId ino) {
    std::optional<InodeRow> row = load_any(ino);
    if (row && row->has(InodeFlags::kTrashed)) return std::nullopt;
    if (!row || !row->has(InodeFlags::kAcl)) return row;
    row->acl = Acl::parse(xattrs_.summary(ino).find(kAclName).value_or(View()));
    return row;
}

namespace {

InodeRow as_stored(InodeRow row, uint64_t born, LastChange last_change) {
    row.last_change = last_change;
    row.acl.reset();
    if (row.reserved_end != 0) row.rdev = 0;
    row.born = born;
    return row;
}

void write_inode(Statement& statement, const InodeRow& row) {
    statement.run(row.ino,
                  row.mode,
                  row.nlink,
                  row.uid,
                  row.gid,
                  row.reserved_end != 0 ? -row.reserved_end : uint64_t{row.rdev},
                  row.size,
                  row.atime.bits(),
                  row.mtime.bits(),
                  row.ctime_ns,
                  row.btime_ns,
                  row.version,
                  row.truncate_generation,
                  (row.last_change.packed() << 1) | (row.is_inline ? 1u : 0u),
                  row.parent,
                  row.is_regular() ? row.data_version : row.last_cookie,
                  row.chunks,
                  row.dead_ranges,
                  row.taken,
                  (uint64_t{row.appends} << 32) | row.flags,
                  row.blocks,
                  row.born);
}

void note_edits(EditNotes& edits, const InodeRow& before, const InodeRow& after) {
    if (before.nlink == 0 && after.nlink != 0) edits.note(after.ino, InodeEdit::first_name);
    if (after.is_regular() &&
        (after.data_version != before.data_version || after.size != before.size))
        edits.note(after.ino, InodeEdit::data);
    if (after.mode != before.mode || after.uid != before.uid || after.gid != before.gid ||
        after.atime != before.atime || ((after.flags ^ before.flags) & InodeFlags::kOfChattr) != 0)
        edits.note(after.ino, InodeEdit::attributes);
    if (after.mtime != before.mtime) edits.note(after.ino, InodeEdit::mtime);
}

}  // namespace

// `after` is null if it goes.
void InodeTable::before_change(const InodeRow& before, const InodeRow* after) {
    const InodeId ino = before.ino;
    history_.keep_inode(before);
    tree_.charge(&before, after);
    if (before.is_dir() && (!after || after->parent != before.parent)) ++shape_;
    if (!after || (after->chunks == 0 && !after->is_dir())) return;
    if (after->parent != before.parent) notes_.inodes.emplace_back(ino, before.parent);
    if (after->is_dir()) return;
    // No walk reaches an open file without a name.
    const bool gains_name = before.nlink == 0 && after->nlink != 0;
    if (gains_name || after->has(InodeFlags::kTrashed) != before.has(InodeFlags::kTrashed))
        notes_.inodes.emplace_back(ino, InodeId{});
    if (after->size > before.size) notes_.resized.push_back({ino, before.size, after->size});
}

void InodeTable::insert(const InodeRow& row) {
    tree_.charge(nullptr, &row);
    edits_.note(row.ino, InodeEdit::first_name);
    const LastChange first = LastChange().followed_by(changer_.value_or(SessionId{}), row.version);
    const InodeRow stored = as_stored(row, history_.stamp(), first);
    write_inode(insert_, stored);
    recent_.put({row.ino.value}, stored);
}

void InodeTable::update(const InodeRow& row) {
    LastChange last;
    if (const std::optional<InodeRow> before = load_any(row.ino)) {
        before_change(*before, &row);
        if (edits_.is_on) note_edits(edits_, *before, row);
        if (row.mode != before->mode || row.uid != before->uid || row.gid != before->gid)
            note_attribute_change(row, "");
        if (row.version >= before->version) last = before->last_change;
        if (row.version > before->version)
            last = last.followed_by(changer_.value_or(last.session), row.version - before->version);
    }
    const InodeRow stored = as_stored(row, history_.stamp(), last);
    write_inode(update_, stored);
    if (InodeRow* recent = recent_.find({row.ino.value})) *recent = stored;
}

void InodeTable::note_attribute_change(const InodeRow& row, std::string_view xattr) {
    if (changer_) attribute_changes_.add(row.ino, xattr, *changer_, row.version);
}

void InodeTable::set_atime(InodeId ino, FileTime atime) {
    if (const std::optional<InodeRow> before = load_any(ino)) history_.keep_inode(*before);
    touch_.run(ino, atime.bits(), history_.stamp());
    recent_.forget({ino.value});
}

void InodeTable::take(InodeId ino, uint64_t index) {
    take_.run(ino, index);
    recent_.forget({ino.value});
}

void InodeTable::remove(InodeId ino) {
    if (const std::optional<InodeRow> before = load_any(ino)) before_change(*before, nullptr);
    delete_.run(ino);
    recent_.put({ino.value}, std::nullopt);
}

InlineTable::InlineTable(Db& db, History& history)
    : history_(history),
      select_(db, "SELECT data FROM inline_data WHERE ino=?1"),
      replace_(db,
               "INSERT INTO inline_data VALUES(?1,?2,?3) ON CONFLICT(ino) DO UPDATE SET data=?2,"
               " born=?3"),
      delete_(db, "DELETE FROM inline_data WHERE ino=?1") {}

Bytes InlineTable::load(InodeId ino) {
    Statement::Cursor cursor = select_.start(ino);
    if (!cursor.next()) return {};
    const View data = cursor.blob(0);
    return Bytes(data.begin(), data.end());
}

void InlineTable::save(InodeId ino, View data) {
    history_.keep_inline(ino);
    if (data.empty()) {
        delete_.run(ino);
    } else {
        replace_.run(ino, data, history_.stamp());
    }
}

OrphanTable::OrphanTable(Db& db)
    : contains_(db, "SELECT 1 FROM orphan WHERE ino=?1"),
      insert_(db, "INSERT INTO orphan VALUES(?1)"),
      delete_(db, "DELETE FROM orphan WHERE ino=?1"),
      page_(db, "SELECT ino FROM orphan WHERE ino>?1 ORDER BY ino LIMIT ?2") {}

bool OrphanTable::contains(InodeId ino) {
    Statement::Cursor cursor = contains_.start(ino);
    return cursor.next();
}
void OrphanTable::insert(InodeId ino) { insert_.run(ino); }
void OrphanTable::remove(InodeId ino) { delete_.run(ino); }

std::vector<InodeId> OrphanTable::page(InodeId after, uint32_t limit) {
    std::vector<InodeId> found;
    Statement::Cursor cursor = page_.start(after, limit);
    while (cursor.next()) found.push_back(cursor.id<InodeId>(0));
    return found;
}

GrowerTable::GrowerTable(Db& db)
    : select_(db, "SELECT ino, session, moving_out FROM grower WHERE ino=?1"),
      replace_(db,
               "INSERT INTO grower VALUES(?1,?2,?3) ON CONFLICT(ino) DO UPDATE SET session=?2,"
               " moving_out=?3"),
      delete_(db, "DELETE FROM grower WHERE ino=?1"),
      page_(db, "SELECT ino, session, moving_out FROM grower WHERE ino>?1 ORDER BY ino LIMIT ?2"),
      of_session_(db, "SELECT ino FROM grower WHERE session=?1 AND ino>?2 ORDER BY ino LIMIT ?3"),
      recent_(db) {}

namespace {
GrowerRow read_grower(const Statement::Cursor& cursor) {
    return {cursor.id<InodeId>(0), cursor.id<SessionId>(1), cursor.flag(2)};
}
}  // namespace

std::optional<GrowerRow> GrowerTable::load(InodeId ino) {
    return recent_.load({ino.value}, [&] {
        Statement::Cursor cursor = select_.start(ino);
        return cursor.next() ? std::optional(read_grower(cursor)) : std::nullopt;
    });
}

void GrowerTable::save(const GrowerRow& row) {
    replace_.run(row.ino, row.session, row.moving_out);
    recent_.put({row.ino.value}, row);
}

void GrowerTable::remove(InodeId ino) {
    delete_.run(ino);
    recent_.put({ino.value}, std::nullopt);
}

std::vector<GrowerRow> GrowerTable::page(InodeId after, uint32_t limit) {
    std::vector<GrowerRow> found;
    Statement::Cursor cursor = page_.start(after, limit);
    while (cursor.next()) found.push_back(read_grower(cursor));
    return found;
}

std::vector<InodeId> GrowerTable::of_session(SessionId session, InodeId after, uint32_t limit) {
    std::vector<InodeId> found;
    Statement::Cursor cursor = of_session_.start(session, after, limit);
    while (cursor.next()) found.push_back(cursor.id<InodeId>(0));
    return found;
}

}  // namespace lumeofs::metad
