// SPDX-License-Identifier: Apache-2.0
// TreeTable: the sums of all that is below each directory (I22).
//
// An inode is charged to its `parent` while it has a name, and to kTrashAccount while only the
// trash has it. A change is noted at that one directory. It is carried up when somebody asks, and
// written with the transaction: so a create costs no row of any directory above. No row: zeros.
//
// The table also has the usage of each user and group (owner.h). An inode is charged to both while
// it has a name, provided that the count has passed its number. The count advances in bounded
// steps and is stored with the sums, so each inode is charged once, whatever changes meanwhile.
//
// The bytes of a held orphan (metad/namespace/files/orphans.h) count for its owners, and in a
// separate account of each of its quota directories. Those accounts are not carried up.
//
// From format 4 on, an account with sparse files has a second row, whose `bytes` are their holes.
// A count of its own adds the holes of the files that were there before.
// single-thread: the metad loop.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "metad/namespace/tables/hold_table.h"
#include "metad/namespace/tables/inode_table.h"
#include "metad/namespace/tables/owner.h"

namespace lumeofs::metad {

inline constexpr InodeId kTrashAccount{0};
inline constexpr uint64_t kUnlinkedBit = uint64_t{1} << 62;  // no inode number has it
constexpr InodeId unlinked_account(InodeId dir) { return InodeId{dir.value | kUnlinkedBit}; }
inline constexpr uint64_t kHolesBit = uint64_t{1} << 61;  // no account has it
constexpr InodeId holes_row(InodeId account) { return InodeId{account.value | kHolesBit}; }

class TreeTable {
public:
    static constexpr const char* kCreate =
        "CREATE TABLE tree(ino INTEGER PRIMARY KEY, files INTEGER, dirs INTEGER, bytes INTEGER)";
    // One step of the count reads this many inodes, and stops early at this many owners.
    static constexpr uint32_t kInodesPerCount = 1'000;
    static constexpr uint32_t kOwnersPerCount = 200;
    static constexpr uint32_t kSparseFilesPerCount = 32;
    TreeTable(Db& db, InodeTable& inodes, HoldTable& holds);

    Sums below(InodeId dir);  // or of an owner's account
    // With the held orphans. Its `bytes` are the stored ones, and it has no holes.
    Sums quota_usage(InodeId account);
    Sums with_all_below(const InodeRow& row);
    // These three have no holes yet.
    static Sums own(const InodeRow& row);
    static Sums while_held(const InodeRow& row);  // zero unless it is a held orphan
    static Sums for_owners(const InodeRow& row);
    // Adds them to one of those, if their count has passed the inode.
    Sums with_holes(const InodeRow& row, Sums sums) const;
    static uint64_t holes_in(const InodeRow& row, const Sums& sums);
    static std::optional<InodeId> account_of(const InodeRow& row);

    // Before a row changes; null: it is not there yet, or any more.
    void charge(const InodeRow* before, const InodeRow* after);
    // The directories and owners that were charged since the last call.
    std::set<InodeId> take_charged() { return std::exchange(charged_, {}); }
    void write();

    // Reads the directories above those that were charged. Afterwards, reads change nothing here.
    void carry_up();
    // All that is not in the database yet. Requires: carry_up().
    struct Unwritten {
        std::vector<std::pair<InodeId, Sums>> sums;
        std::set<InodeId> charged;
        uint64_t counted_below = 0;
        uint64_t holes_counted_below = 0;
    };
    Unwritten unwritten() const;
    void restore(const Unwritten& earlier);

    Accounting accounting() const;
    void count_owners();  // the first or next step; requires: format 2, and accounting is not on
    // The next `limit` accounts of owners, and possibly further ones or some without usage.
    std::set<InodeId> owners(InodeId after, uint32_t limit);

    bool counts_holes_of(InodeId ino) const { return ino.value < holes_counted_below_; }
    bool has_counted_holes() const;
    void count_holes();  // the first or next step; requires: Feature::stored_sums

private:
    void charge_owners(const InodeRow* before, const InodeRow* after);
    void charge_held(InodeId orphan, const Sums& more);
    void add(InodeId dir, const Sums& more);
    Sums load_row(InodeId key);
    Sums stored(InodeId dir);                         // both rows
    void change_rows(InodeId dir, const Sums& more);  // of this account alone

    Db& db_;
    InodeTable& inodes_;
    HoldTable& holds_;
    Statement select_;
    Statement replace_;
    Statement delete_;
    Statement uncounted_;
    Statement owners_;
    // A directory is mostly younger than its parent. In this order the changes meet on their way.
    std::map<InodeId, Sums, std::greater<>> to_carry_;
    std::map<InodeId, Sums> unwritten_;
    std::set<InodeId> charged_;
    uint64_t counted_below_ = 0;        // inode number; stored as `files` of kBeforeOwners
    uint64_t holes_counted_below_ = 0;  // likewise, in its row of holes
};

}  // namespace lumeofs::metad
