// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/tables/tree_table.h"

#include "common/base/planted_bug.h"

namespace lumeofs::metad {

TreeTable::TreeTable(Db& db, InodeTable& inodes)
    : db_(db),
      inodes_(inodes),
      select_(db, "SELECT files, dirs, bytes FROM tree WHERE ino=?1"),
      replace_(db, "INSERT OR REPLACE INTO tree VALUES(?1,?2,?3,?4)"),
      delete_(db, "DELETE FROM tree WHERE ino=?1") {}

Sums TreeTable::own(const InodeRow& row) {
    return row.is_dir() ? Sums{0, 1, 0} : Sums{1, 0, row.is_regular() ? row.size : 0};
}

// [72 charged without a name]
std::optional<InodeId> TreeTable::account_of(const InodeRow& row) {
    if (row.has(InodeFlags::kTrashed)) return kTrashAccount;
    if (row.nlink == 0 || row.ino == kRootInode) return std::nullopt;
    return row.parent;
}

Sums TreeTable::stored(InodeId dir) {
    if (const auto known = unwritten_.find(dir); known != unwritten_.end()) return known->second;
    Statement::Cursor row = select_.start(dir);
    return row.next() ? Sums{row.u64(0), row.u64(1), row.u64(2)} : Sums();
}

Sums TreeTable::below(InodeId dir) {
    carry_up();
    return stored(dir);
}

Sums TreeTable::with_all_below(const InodeRow& row) {
    return row.is_dir() ? own(row) + below(row.ino) : own(row);
}

// A directory that moves takes its stored sums along. Changes noted below it go up the new way.
void TreeTable::charge(const InodeRow* before, const InodeRow* after) {
    const std::optional<InodeId> from = before ? account_of(*before) : std::nullopt;
    const std::optional<InodeId> to = after ? account_of(*after) : std::nullopt;
    if (from == to && (!from || own(*before) == own(*after))) return;
    const bool takes_along = before && before->is_dir() && !planted_bug("ns.sums_stay_behind");
    const Sums inside = takes_along ? stored(before->ino) : Sums();
    if (from) add(*from, -(own(*before) + inside));
    // One that has no name is empty: what is noted at it is the opposite of what has passed it.
    if (takes_along && (!after || after->nlink == 0)) {
        to_carry_.erase(before->ino);
        if (inside != Sums()) unwritten_[before->ino] = Sums();
        if (to) add(*to, own(*after));
    } else if (to) {
        add(*to, own(*after) + inside);
    }
}

void TreeTable::add(InodeId dir, const Sums& more) {
    Sums& noted = to_carry_[dir];
    noted = noted + more;
    charged_.insert(dir);
}

void TreeTable::carry_up() {
    while (!to_carry_.empty()) {
        const auto [dir, more] = *to_carry_.begin();
        to_carry_.erase(to_carry_.begin());
        if (more == Sums()) continue;
        const Sums now = stored(dir) + more;
        unwritten_[dir] = now;
        if (dir == kRootInode || dir == kTrashAccount) continue;
        if (const std::optional<InodeRow> row = inodes_.load_any(dir)) {
            Sums& above = to_carry_[row->parent];
            above = above + more;
        }
    }
}

void TreeTable::write() {
    carry_up();
    for (const auto& [dir, sums] : std::exchange(unwritten_, {}))
        sums == Sums() ? delete_.run(dir) : replace_.run(dir, sums.files, sums.dirs, sums.bytes);
}

void TreeTable::count_all() {
    {
        Statement all(db_, "SELECT * FROM inode");
        for (Statement::Cursor cursor = all.start(); cursor.next();) {
            const InodeRow row = InodeTable::read(cursor, 0);
            charge(nullptr, &row);
        }
    }
    charged_.clear();
    write();
}

}  // namespace lumeofs::metad
