// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/tables/rule_table.h"

#include <utility>

#include "common/base/thin_out.h"
#include "metad/namespace/tables/owner.h"

namespace lumeofs::metad {
namespace {

constexpr int64_t kNotSet = -1;
constexpr size_t kDirectoriesRemembered = 64 * 1024;

RuleRow read_rule(const Statement::Cursor& cursor) {
    const auto time = [&cursor](int column) {
        return cursor.i64(column) == kNotSet ? std::nullopt : std::optional(cursor.i64(column));
    };
    RuleRow row{cursor.id<InodeId>(0)};
    if (cursor.i64(1) != kNotSet)
        row.policy = Policy{cursor.u32(1), cursor.u32(2), cursor.u32(3), cursor.i64(4)};
    row.trash = time(5);
    row.bytes = {cursor.u64(6), cursor.u64(7), cursor.i64(8)};
    row.inodes = {cursor.u64(9), cursor.u64(10), cursor.i64(11)};
    row.grace = time(12);
    return row;
}

}  // namespace

#define LFS_QUOTAS \
    "rule INDEXED BY rule_quota WHERE bytes_soft|bytes_hard|inodes_soft|inodes_hard<>0"

RuleTable::RuleTable(Db& db, InodeTable& inodes, LateTables& late)
    : inodes_(inodes),
      late_(late),
      select_(db, "SELECT * FROM rule WHERE ino=?1"),
      replace_(db,
               "INSERT OR REPLACE INTO rule VALUES(?1,?2,?3,?4,?5,?6,?7,?8,?9,?10,?11,?12,?13)"),
      delete_(db, "DELETE FROM rule WHERE ino=?1"),
      quotas_(db, "SELECT * FROM " LFS_QUOTAS " AND ino>?1 ORDER BY ino LIMIT ?2"),
      policies_(db,
                "SELECT * FROM rule INDEXED BY rule_policy WHERE replicas>=0 AND ino>?1 ORDER BY "
                "ino LIMIT ?2"),
      trash_times_(db,
                   "SELECT * FROM rule INDEXED BY rule_trash WHERE trash>=0 AND ino>?1 ORDER BY "
                   "ino LIMIT ?2"),
      fewest_(db,
              "SELECT min(CASE WHEN k>0 AND (replicas=0 OR replicas>m) THEN m+1 ELSE replicas END)"
              " FROM rule INDEXED BY rule_policy WHERE replicas>=0"),
      exist_(db,
             "SELECT EXISTS(SELECT 1 FROM rule INDEXED BY rule_policy WHERE replicas>=0),"
             " EXISTS(SELECT 1 FROM rule INDEXED BY rule_trash WHERE trash>=0),"
             " EXISTS(SELECT 1 FROM " LFS_QUOTAS
             " AND ino>0),"
             " EXISTS(SELECT 1 FROM " LFS_QUOTAS " AND ino<0)"),
      recent_(db) {
    look_for_any();
}

void RuleTable::look_for_any() {
    Statement::Cursor row = exist_.start();
    if (row.next()) any_ = {row.flag(0), row.flag(1), row.flag(2), row.flag(3)};
}

RuleRow RuleTable::with_classes(RuleRow row) {
    if (!row.policy) return row;
    const auto add = [&policy = *row.policy](const Statement::Cursor& found) {
        policy.hot_class = {found.u64(0)};
        policy.cold_class = {found.u64(1)};
        policy.cold_replicas = found.u32(2);
        policy.has_two_stages = policy.replicas != 0 && policy.has_cold_stage();
    };
    late_.select(
        "SELECT hot_class, cold_class, cold_replicas FROM rule_class WHERE ino=?1", add, row.ino);
    return row;
}

RuleRow RuleTable::load(InodeId ino) {
    const auto read = [&] {
        Statement::Cursor cursor = select_.start(ino);
        return cursor.next() ? std::optional(with_classes(read_rule(cursor))) : std::nullopt;
    };
    return recent_.load({ino.value}, read).value_or(RuleRow{ino});
}

RuleRow RuleTable::in_force(InodeId account) {
    RuleRow rule = load(account);
    if (!any_.owner_quota || !Owner::is_account(account) || Owner::of(account).id == 0) return rule;
    const RuleRow usual = load(default_account(Owner::of(account).kind));
    if (!rule.bytes.is_set()) rule.bytes = usual.bytes;
    if (!rule.inodes.is_set()) rule.inodes = usual.inodes;
    return rule;
}

size_t RuleTable::fewest_copies() {
    if (!any_.policy) return kMaxReplicas;
    Statement::Cursor cursor = fewest_.start();
    uint32_t fewest = cursor.next() ? cursor.u32(0) : 1;
    late_.select(
        "SELECT cold_replicas FROM rule_class WHERE cold_replicas>0 ORDER BY 1 LIMIT 1",
        [&fewest](const Statement::Cursor& row) { fewest = std::min(fewest, row.u32(0)); });
    return fewest;
}

void RuleTable::save(const RuleRow& row) {
    const Policy policy = row.policy.value_or(Policy());
    if (row == RuleRow{row.ino}) {
        delete_.run(row.ino);
    } else {
        replace_.run(row.ino,
                     row.policy ? int64_t{policy.replicas} : kNotSet,
                     policy.k,
                     policy.m,
                     policy.cold,
                     row.trash.value_or(kNotSet),
                     row.bytes.soft,
                     row.bytes.hard,
                     row.bytes.since,
                     row.inodes.soft,
                     row.inodes.hard,
                     row.inodes.since,
                     row.grace.value_or(kNotSet));
    }
    if (policy.needs_classes()) {
        late_.change("INSERT OR REPLACE INTO rule_class VALUES(?1,?2,?3,?4)",
                     row.ino,
                     policy.hot_class.value,
                     policy.cold_class.value,
                     policy.cold_replicas);
    } else {
        late_.change("DELETE FROM rule_class WHERE ino=?1", row.ino);
    }
    recent_.forget({row.ino.value});
    nearest_.clear();
    look_for_any();
}

std::vector<RuleRow> RuleTable::read_rules(Statement::Cursor cursor) {
    std::vector<RuleRow> found;
    while (cursor.next()) found.push_back(with_classes(read_rule(cursor)));
    return found;
}

std::vector<RuleRow> RuleTable::page_of_quotas(InodeId after, uint32_t limit) {
    return read_rules(quotas_.start(after, limit));
}

std::vector<RuleRow> RuleTable::page_of_policies(InodeId after, uint32_t limit) {
    return read_rules(policies_.start(after, limit));
}

std::vector<RuleRow> RuleTable::page_of_trash_times(InodeId after, uint32_t limit) {
    return read_rules(trash_times_.start(after, limit));
}

// Up to a directory that is known, and down again.
RuleTable::Nearest RuleTable::nearest(InodeId ino) {
    if (std::exchange(shape_, inodes_.shape()) != inodes_.shape()) nearest_.clear();
    thin_out_if_full(nearest_, kDirectoriesRemembered);
    std::vector<InodeRow> way;
    Nearest found;
    for (;;) {
        if (const auto known = nearest_.find(ino); known != nearest_.end()) {
            found = known->second;
            break;
        }
        const std::optional<InodeRow> row = inodes_.load_any(ino);
        if (!row) break;
        way.push_back(*row);
        if (ino == kRootInode) break;
        ino = row->parent;
    }
    for (auto row = way.rbegin(); row != way.rend(); ++row) {
        const RuleRow rule = row->has(InodeFlags::kRule) ? load(row->ino) : RuleRow();
        if (rule.policy) found.policy = row->ino;
        if (rule.trash) found.trash = row->ino;
        if (rule.has_quota()) found.quota = row->ino;
        if (row->is_dir()) nearest_[row->ino] = found;
    }
    return found;
}

std::optional<Policy> RuleTable::policy_of(InodeId ino) {
    const InodeId at = any_.policy ? nearest(ino).policy : InodeId{};
    return at ? load(at).policy : std::nullopt;
}

std::optional<Nanos> RuleTable::trash_of(InodeId dir) {
    const InodeId at = any_.trash ? nearest(dir).trash : InodeId{};
    return at ? load(at).trash : std::nullopt;
}

std::vector<RuleRow> RuleTable::quotas_over(InodeId dir) {
    std::vector<RuleRow> found;
    const auto is_named = [this](InodeId ino) {
        return inodes_.load_any(ino).value_or(InodeRow()).nlink != 0;
    };
    if (!any_.quota || !is_named(dir)) return found;
    for (InodeId at = nearest(dir).quota; at;) {
        found.push_back(load(at));
        const std::optional<InodeRow> row = inodes_.load_any(at);
        at = row && at != kRootInode ? nearest(row->parent).quota : InodeId{};
    }
    return found;
}

}  // namespace lumeofs::metad
