// SPDX-License-Identifier: Apache-2.0
// RuleTable: policies, quotas and times of the trash, and which of them hold for an inode.
//
// Nothing is looked up while there is no rule of a kind. The rules above a directory are remembered
// until a rule or the shape of the tree changes. A column that is -1 is not set.
// single-thread: the metad loop.
#pragma once

#include <map>
#include <optional>
#include <vector>

#include "metad/namespace/tables/inode_table.h"
#include "metad/namespace/tables/late_tables.h"

namespace lumeofs::metad {

class RuleTable {
public:
    static constexpr const char* kCreate =
        "CREATE TABLE rule(ino INTEGER PRIMARY KEY, replicas INTEGER, k INTEGER, m INTEGER,"
        " cold INTEGER, trash INTEGER, bytes_soft INTEGER, bytes_hard INTEGER, bytes_since INTEGER,"
        " inodes_soft INTEGER, inodes_hard INTEGER, inodes_since INTEGER, grace INTEGER);"
        "CREATE INDEX rule_policy ON rule(ino) WHERE replicas>=0;"
        "CREATE INDEX rule_trash ON rule(ino) WHERE trash>=0;"
        "CREATE INDEX rule_quota ON rule(ino)"
        " WHERE bytes_soft|bytes_hard|inodes_soft|inodes_hard<>0";
    RuleTable(Db& db, InodeTable& inodes, LateTables& late);

    RuleRow load(InodeId ino);      // one that says nothing, if there is none
    void save(const RuleRow& row);  // one that says nothing is removed
    // As load(), but an owner has the default for each limit that it lacks. Not to be saved.
    RuleRow in_force(InodeId account);
    // Of the inodes with a policy or a trash time of their own, ascending.
    std::vector<RuleRow> page_of_policies(InodeId after, uint32_t limit);
    std::vector<RuleRow> page_of_trash_times(InodeId after, uint32_t limit);
    // Those of owners (owner.h) precede those of directories, which follow 0.
    std::vector<RuleRow> page_of_quotas(InodeId after, uint32_t limit);

    bool has_policies() const { return any_.policy; }
    // That any policy asks for; shards count as in ChunkRow::copies_wanted().
    size_t fewest_copies();
    bool has_quotas() const { return any_.quota; }  // of directories
    bool has_owner_quotas() const { return any_.owner_quota; }
    std::optional<Policy> policy_of(InodeId ino);
    std::optional<Nanos> trash_of(InodeId dir);
    // Those of the directory and of all above it, the nearest first.
    std::vector<RuleRow> quotas_over(InodeId dir);

    void forget_derived() { nearest_.clear(); }
    void look_for_any();

private:
    // The nearest inodes that have one; 0: none has.
    struct Nearest {
        InodeId policy, trash, quota;
    };
    struct Any {
        bool policy = false, trash = false, quota = false, owner_quota = false;
    };
    Nearest nearest(InodeId ino);
    RuleRow with_classes(RuleRow row);
    std::vector<RuleRow> read_rules(Statement::Cursor cursor);

    InodeTable& inodes_;
    LateTables& late_;
    Statement select_;
    Statement replace_;
    Statement delete_;
    Statement quotas_;
    Statement policies_;
    Statement trash_times_;
    Statement fewest_;
    Statement exist_;
    Any any_;
    RecentRows<RuleRow> recent_;
    std::map<InodeId, Nearest> nearest_;  // of directories
    uint64_t shape_ = 0;                  // of the tree that they were found in
};

}  // namespace lumeofs::metad
