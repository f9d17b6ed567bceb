// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/tables/tree_table.h"

#include "common/base/planted_bug.h"

namespace lumeofs::metad {
namespace {

constexpr uint64_t kAllCounted = INT64_MAX;

}  // namespace

TreeTable::TreeTable(Db& db, InodeTable& inodes, HoldTable& holds)
    : db_(db),
      inodes_(inodes),
      holds_(holds),
      select_(db, "SELECT files, dirs, bytes FROM tree WHERE ino=?1"),
      replace_(db, "INSERT OR REPLACE INTO tree VALUES(?1,?2,?3,?4)"),
      delete_(db, "DELETE FROM tree WHERE ino=?1"),
      uncounted_(db, "SELECT * FROM inode WHERE ino>=?1 ORDER BY ino"),
      owners_(db, "SELECT ino FROM tree WHERE ino>?1 AND ino<0 ORDER BY ino LIMIT ?2") {
    counted_below_ = stored(kBeforeOwners).files;
}

Sums TreeTable::own(const InodeRow& row) {
    if (row.has(InodeFlags::kRecoveryCopy))
        return {1, 0, std::min(row.size, row.blocks * kBlockSize)};
    return row.is_dir() ? Sums{0, 1, 0} : Sums{1, 0, row.is_regular() ? row.charged_size() : 0};
}

Sums TreeTable::while_held(const InodeRow& row) {
    return {.bytes = row.has(InodeFlags::kHeld) ? own(row).bytes : 0};
}

Sums TreeTable::for_owners(const InodeRow& row) {
    return row.nlink != 0 ? own(row) : while_held(row);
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

Sums TreeTable::quota_usage(InodeId account) {
    const Sums sums = below(account);
    return Owner::is_account(account) ? sums : sums + stored(unlinked_account(account));
}

Sums TreeTable::with_all_below(const InodeRow& row) {
    return row.is_dir() ? own(row) + below(row.ino) : own(row);
}

// A directory that moves takes its stored sums along. Changes noted below it go up the new way.
void TreeTable::charge(const InodeRow* before, const InodeRow* after) {
    if ((before ? before : after)->ino.value < counted_below_) charge_owners(before, after);
    charge_held(before, after);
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

void TreeTable::charge_owners(const InodeRow* before, const InodeRow* after) {
    const Sums was = before ? for_owners(*before) : Sums();
    const Sums now = after ? for_owners(*after) : Sums();
    if (before && after && before->uid == after->uid && before->gid == after->gid && was == now)
        return;
    if (before && was != Sums()) {
        for (InodeId owner : Owner::accounts(before->uid, before->gid)) add(owner, -was);
    }
    if (after && now != Sums()) {
        for (InodeId owner : Owner::accounts(after->uid, after->gid)) add(owner, now);
    }
}

void TreeTable::charge_held(const InodeRow* before, const InodeRow* after) {
    const Sums more =
        (after ? while_held(*after) : Sums()) + -(before ? while_held(*before) : Sums());
    if (more == Sums()) return;
    for (const InodeId dir : holds_.quota_dirs((before ? before : after)->ino)) {
        const Sums now = stored(unlinked_account(dir)) + more;
        unwritten_[unlinked_account(dir)] = now;
        charged_.insert(dir);
    }
}

Accounting TreeTable::accounting() const {
    if (counted_below_ == 0) return Accounting::off;
    return counted_below_ == kAllCounted ? Accounting::on : Accounting::counting;
}

void TreeTable::count_owners() {
    Statement::Cursor cursor = uncounted_.start(std::exchange(counted_below_, kAllCounted));
    std::set<InodeId> seen;
    for (uint32_t inodes = 0; cursor.next(); ++inodes) {
        const InodeRow row = InodeTable::read(cursor, 0);
        if (inodes == kInodesPerCount || seen.size() >= kOwnersPerCount) {
            counted_below_ = row.ino.value;
            break;
        }
        charge_owners(nullptr, &row);
        for (InodeId owner : Owner::accounts(row.uid, row.gid)) seen.insert(owner);
    }
    unwritten_[kBeforeOwners] = {.files = counted_below_};
}

std::set<InodeId> TreeTable::owners(InodeId after, uint32_t limit) {
    carry_up();
    std::set<InodeId> found;
    for (Statement::Cursor row = owners_.start(after, limit); row.next();)
        found.insert(row.id<InodeId>(0));
    for (auto next = unwritten_.upper_bound(after); next != unwritten_.end() && limit > 0;
         ++next, --limit)
        found.insert(next->first);
    return found;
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
        if (dir == kRootInode || dir == kTrashAccount || Owner::is_account(dir)) continue;
        if (const std::optional<InodeRow> row = inodes_.load_any(dir)) {
            Sums& above = to_carry_[row->parent];
            above = above + more;
        }
    }
}

TreeTable::Unwritten TreeTable::unwritten() const {
    return {{unwritten_.begin(), unwritten_.end()}, charged_, counted_below_};
}

void TreeTable::restore(const Unwritten& earlier) {
    to_carry_.clear();
    unwritten_ = {earlier.sums.begin(), earlier.sums.end()};
    charged_ = earlier.charged;
    counted_below_ = earlier.counted_below;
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
