// SPDX-License-Identifier: Apache-2.0
// TreeTable: the sums of all that is below each directory (I22).
//
// An inode is charged to its `parent` while it has a name, and to kTrashAccount while only the
// trash has it. A change is noted at that one directory. It is carried up when somebody asks, and
// written with the transaction: so a create costs no row of any directory above. No row: zeros.
// single-thread: the metad loop.
#pragma once

#include <functional>
#include <map>
#include <set>
#include <utility>

#include "metad/namespace/tables/inode_table.h"

namespace lumeofs::metad {

inline constexpr InodeId kTrashAccount{0};

class TreeTable {
public:
    static constexpr const char* kCreate =
        "CREATE TABLE tree(ino INTEGER PRIMARY KEY, files INTEGER, dirs INTEGER, bytes INTEGER)";
    TreeTable(Db& db, InodeTable& inodes);

    Sums below(InodeId dir);
    Sums with_all_below(const InodeRow& row);
    static Sums own(const InodeRow& row);
    static std::optional<InodeId> account_of(const InodeRow& row);

    // Before a row changes; null: it is not there yet, or any more.
    void charge(const InodeRow* before, const InodeRow* after);
    // The directories that were charged since the last call.
    std::set<InodeId> take_charged() { return std::exchange(charged_, {}); }
    void write();
    void count_all();  // for a database that had no sums

private:
    void add(InodeId dir, const Sums& more);
    void carry_up();
    Sums stored(InodeId dir);

    Db& db_;
    InodeTable& inodes_;
    Statement select_;
    Statement replace_;
    Statement delete_;
    // A directory is mostly younger than its parent. In this order the changes meet on their way.
    std::map<InodeId, Sums, std::greater<>> to_carry_;
    std::map<InodeId, Sums> unwritten_;
    std::set<InodeId> charged_;
};

}  // namespace lumeofs::metad
