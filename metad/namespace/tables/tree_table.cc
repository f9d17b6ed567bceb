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
      owners_(db, "SELECT ino FROM tree WHERE ino>?1 AND ino<?3 ORDER BY ino LIMIT ?2") {
    counted_below_ = load_row(kBeforeOwners).files;
    holes_counted_below_ = load_row(holes_row(kBeforeOwners)).files;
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

uint64_t TreeTable::holes_in(const InodeRow& row, const Sums& sums) {
    return sums.bytes - std::min(sums.bytes, row.stored_size());
}

Sums TreeTable::with_holes(const InodeRow& row, Sums sums) const {
    if (counts_holes_of(row.ino)) sums.holes = holes_in(row, sums);
    return sums;
}

// [72 charged without a name]
std::optional<InodeId> TreeTable::account_of(const InodeRow& row) {
    if (row.has(InodeFlags::kTrashed)) return kTrashAccount;
    if (row.nlink == 0 || row.ino == kRootInode) return std::nullopt;
    return row.parent;
}

Sums TreeTable::load_row(InodeId key) {
    if (const auto known = unwritten_.find(key); known != unwritten_.end()) return known->second;
    Statement::Cursor row = select_.start(key);
    return row.next() ? Sums{row.u64(0), row.u64(1), row.u64(2)} : Sums();
}

Sums TreeTable::stored(InodeId dir) {
    Sums sums = load_row(dir);
    if (holes_counted_below_ != 0) sums.holes = load_row(holes_row(dir)).bytes;
    return sums;
}

void TreeTable::change_rows(InodeId dir, const Sums& more) {
    for (const auto& [key, part] : {std::pair(dir, Sums{more.files, more.dirs, more.bytes}),
                                    std::pair(holes_row(dir), Sums{.bytes = more.holes})}) {
        if (part == Sums()) continue;
        const Sums now = load_row(key) + part;
        unwritten_[key] = now;
    }
}

Sums TreeTable::below(InodeId dir) {
    carry_up();
    return stored(dir);
}

Sums TreeTable::quota_usage(InodeId account) {
    Sums sums = below(account);
    if (!Owner::is_account(account)) sums = sums + stored(unlinked_account(account));
    return {sums.files, sums.dirs, sums.stored()};
}

Sums TreeTable::with_all_below(const InodeRow& row) {
    return row.is_dir() ? own(row) + below(row.ino) : with_holes(row, own(row));
}

// A directory that moves takes its stored sums along. Changes noted below it go up the new way.
void TreeTable::charge(const InodeRow* before, const InodeRow* after) {
    const InodeId ino = (before ? before : after)->ino;
    if (ino.value < counted_below_) charge_owners(before, after);
    charge_held(ino,
                (after ? with_holes(*after, while_held(*after)) : Sums()) +
                    -(before ? with_holes(*before, while_held(*before)) : Sums()));
    const std::optional<InodeId> from = before ? account_of(*before) : std::nullopt;
    const std::optional<InodeId> to = after ? account_of(*after) : std::nullopt;
    const Sums was = before ? with_holes(*before, own(*before)) : Sums();
    const Sums now = after ? with_holes(*after, own(*after)) : Sums();
    if (from == to && (!from || was == now)) return;
    const bool takes_along = before && before->is_dir() && !planted_bug("ns.sums_stay_behind");
    const Sums inside = takes_along ? stored(ino) : Sums();
    if (from) add(*from, -(was + inside));
    // One that has no name is empty: what is noted at it is the opposite of what has passed it.
    if (takes_along && (!after || after->nlink == 0)) {
        to_carry_.erase(ino);
        change_rows(ino, -inside);
        if (to) add(*to, now);
    } else if (to) {
        add(*to, now + inside);
    }
}

void TreeTable::charge_owners(const InodeRow* before, const InodeRow* after) {
    const Sums was = before ? with_holes(*before, for_owners(*before)) : Sums();
    const Sums now = after ? with_holes(*after, for_owners(*after)) : Sums();
    if (before && after && before->uid == after->uid && before->gid == after->gid && was == now)
        return;
    if (before && was != Sums()) {
        for (InodeId owner : Owner::accounts(before->uid, before->gid)) add(owner, -was);
    }
    if (after && now != Sums()) {
        for (InodeId owner : Owner::accounts(after->uid, after->gid)) add(owner, now);
    }
}

void TreeTable::charge_held(InodeId orphan, const Sums& more) {
    if (more == Sums()) return;
    for (const InodeId dir : holds_.quota_dirs(orphan)) {
        change_rows(unlinked_account(dir), more);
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

bool TreeTable::has_counted_holes() const { return holes_counted_below_ == kAllCounted; }

// [120 a hole is filled]
void TreeTable::count_holes() {
    Statement::Cursor cursor = uncounted_.start(std::exchange(holes_counted_below_, kAllCounted));
    for (uint32_t inodes = 0, sparse = 0; cursor.next(); ++inodes) {
        const InodeRow row = InodeTable::read(cursor, 0);
        if (inodes == kInodesPerCount || sparse == kSparseFilesPerCount) {
            holes_counted_below_ = row.ino.value;
            break;
        }
        const Sums holes{.holes = holes_in(row, own(row))};
        if (holes == Sums()) continue;
        ++sparse;
        if (const std::optional<InodeId> account = account_of(row)) add(*account, holes);
        if (while_held(row) != Sums()) charge_held(row.ino, holes);
        if (row.ino.value >= counted_below_ || for_owners(row) == Sums()) continue;
        for (InodeId owner : Owner::accounts(row.uid, row.gid)) add(owner, holes);
    }
    unwritten_[holes_row(kBeforeOwners)] = {.files = holes_counted_below_};
}

std::set<InodeId> TreeTable::owners(InodeId after, uint32_t limit) {
    constexpr InodeId kEnd = holes_row(kBeforeOwners);
    carry_up();
    std::set<InodeId> found;
    for (Statement::Cursor row = owners_.start(after, limit, kEnd); row.next();)
        found.insert(row.id<InodeId>(0));
    for (auto next = unwritten_.upper_bound(after);
         next != unwritten_.end() && next->first < kEnd && limit > 0;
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
        change_rows(dir, more);
        if (dir == kRootInode || dir == kTrashAccount || Owner::is_account(dir)) continue;
        if (const std::optional<InodeRow> row = inodes_.load_any(dir)) {
            Sums& above = to_carry_[row->parent];
            above = above + more;
        }
    }
}

TreeTable::Unwritten TreeTable::unwritten() const {
    return {{unwritten_.begin(), unwritten_.end()}, charged_, counted_below_, holes_counted_below_};
}

void TreeTable::restore(const Unwritten& earlier) {
    to_carry_.clear();
    unwritten_ = {earlier.sums.begin(), earlier.sums.end()};
    charged_ = earlier.charged;
    counted_below_ = earlier.counted_below;
    holes_counted_below_ = earlier.holes_counted_below;
}

void TreeTable::write() {
    carry_up();
    for (const auto& [dir, sums] : std::exchange(unwritten_, {}))
        sums == Sums() ? delete_.run(dir) : replace_.run(dir, sums.files, sums.dirs, sums.bytes);
}

}  // namespace lumeofs::metad
