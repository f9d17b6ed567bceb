// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/quotas/quotas.h"

#include <algorithm>

#include "common/base/name_rules.h"
#include "metad/namespace/quotas/quota_loans.h"

namespace lumeofs::metad {
namespace {

bool is_acknowledged(OpContext& ctx) {
    return ctx.logged || (ctx.caller.recovers && ctx.t.format().has(Feature::recovery_directories));
}

bool quota_refuses(OpContext& ctx,
                   const RuleRow& rule,
                   const Sums& more,
                   const Sums& ignored = {}) {
    if (!rule.has_quota()) return false;
    Sums used = ctx.t.tree.quota_usage(rule.ino);
    used.bytes -= std::min(used.bytes, ignored.stored());
    const auto passes = [&](const Quota& quota, uint64_t has, uint64_t wants) {
        const uint64_t room = rule.room(quota, has, ctx.now_ns);
        if (!quota.is_set() || static_cast<int64_t>(wants) <= 0 || wants <= room) return false;
        ctx.t.quota_watch.refused(rule.ino, {ctx.now_ns, &quota == &rule.bytes, room});
        return true;
    };
    return passes(rule.bytes, used.bytes, more.stored()) ||
           passes(rule.inodes, used.inodes(), more.inodes()) ||
           loans_obstruct(ctx.t, rule, more.inodes());
}

// If `source` is a held orphan, its charge is about to end and is ignored.
Errc check_all(OpContext& ctx,
               const std::vector<RuleRow>& rules,
               const Sums& more,
               const InodeRow& source) {
    if (rules.empty() || is_acknowledged(ctx)) return Errc::ok;
    const Sums held = ctx.t.tree.with_holes(source, TreeTable::while_held(source));
    std::vector<InodeId> charged;
    if (held != Sums()) charged = ctx.t.holds.quota_dirs(source.ino);
    for (const InodeId owner : Owner::accounts(source.uid, source.gid)) charged.push_back(owner);
    for (const RuleRow& rule : rules) {
        const bool has_source = std::ranges::count(charged, rule.ino) != 0;
        if (quota_refuses(ctx, rule, more, has_source ? held : Sums())) return Errc::dquot;
    }
    return Errc::ok;
}

void add_owner_quotas(Tables& t, const InodeRow& row, std::vector<RuleRow>* rules) {
    if (!t.rules.has_owner_quotas()) return;
    for (const InodeId owner : Owner::accounts(row.uid, row.gid)) {
        if (const RuleRow rule = t.rules.in_force(owner); rule.has_quota()) rules->push_back(rule);
    }
}

// A client of release 3cbf8ef knows one room for each file, and shares it between the files with
// the same key. So each combination of accounts gets its own key.
wire::QuotaRoom merged_room(const std::vector<wire::QuotaRoom>& rooms) {
    constexpr uint64_t kOddFactor = 0x9e3779b97f4a7c15;
    uint64_t key = 0, bytes = Quota::kNoLimit;
    for (const wire::QuotaRoom& room : rooms) {
        key = key * kOddFactor + room.root();
        bytes = std::min(bytes, room.bytes());
    }
    return {key, bytes, rooms.front().as_of()};
}

constexpr uint32_t kLinksSearched = 256;
constexpr uint32_t kNamesSearched = 10'000;

bool charges_by_quota(Tables& t) {
    return t.rules.has_quotas() && t.format().has(Feature::quota_recharge);
}

// Some quota applies to `dir` but not to `other`.
bool has_further_quota(Tables& t, InodeId dir, InodeId other) {
    const std::vector<RuleRow> own = t.rules.quotas_over(dir);
    return !own.empty() &&
           std::ranges::count(t.rules.quotas_over(other), own.front().ino, &RuleRow::ino) == 0;
}

}  // namespace

Errc check_quota(OpContext& ctx, InodeId dir, const Sums& more, InodeId from) {
    if (!ctx.t.rules.has_quotas() || is_acknowledged(ctx)) return Errc::ok;
    const std::vector<RuleRow> common = ctx.t.rules.quotas_over(from);
    for (const RuleRow& rule : ctx.t.rules.quotas_over(dir)) {
        if (std::ranges::count(common, rule.ino, &RuleRow::ino) != 0) break;
        if (quota_refuses(ctx, rule, more)) return Errc::dquot;
    }
    return Errc::ok;
}

Errc check_growth(OpContext& ctx, const InodeRow& file, Growth growth, const InodeRow& source) {
    uint64_t before = file.charged_size(), after = std::max(before, growth.size);
    if (ctx.t.tree.counts_holes_of(file.ino)) {
        before = file.stored_size();
        after = std::min(after, growth.stored);
    }
    if (after <= before) return Errc::ok;
    // A holder that has just returned can grow its orphan before the charge resumes.
    if (file.nlink == 0 && ctx.t.holds.holders(file.ino).empty()) return Errc::ok;
    return check_all(ctx,
                     quotas_of(ctx.t, file),
                     {.bytes = after - before},
                     file.nlink != 0 ? source : InodeRow());
}

Errc check_first_name(OpContext& ctx, const InodeRow& row, InodeId dir, const Sums& freed) {
    std::vector<RuleRow> rules = ctx.t.rules.quotas_over(dir);
    add_owner_quotas(ctx.t, row, &rules);
    return check_all(ctx, rules, ctx.t.tree.with_holes(row, TreeTable::own(row)) + -freed, row);
}

bool loans_obstruct_names(Tables& t, const InodeRow& row, InodeId dir, uint64_t count) {
    std::vector<RuleRow> rules = t.rules.quotas_over(dir);
    add_owner_quotas(t, row, &rules);
    return std::ranges::any_of(rules,
                               [&](const RuleRow& rule) { return loans_obstruct(t, rule, count); });
}

Errc check_owners(OpContext& ctx, const InodeRow& row, const Sums& more) {
    if (!ctx.t.rules.has_owner_quotas() || is_acknowledged(ctx)) return Errc::ok;
    for (const InodeId owner : Owner::accounts(row.uid, row.gid)) {
        if (quota_refuses(ctx, ctx.t.rules.in_force(owner), more)) return Errc::dquot;
    }
    return Errc::ok;
}

Errc check_owners_of_new(OpContext& ctx, const InodeRow& parent) {
    if (!ctx.t.rules.has_owner_quotas()) return Errc::ok;
    const Birth birth{{}, 0, 0, ctx.caller.uid, ctx.caller.gid};
    return check_owners(ctx, born_in(parent, birth, ctx.now_ns), {.files = 1});
}

Errc check_new_owners(OpContext& ctx, const InodeRow& before, const InodeRow& after) {
    if (!ctx.t.rules.has_owner_quotas() || ctx.caller.uid == 0 || is_acknowledged(ctx))
        return Errc::ok;
    const Sums moved = ctx.t.tree.with_holes(after, TreeTable::for_owners(after));
    const auto old = Owner::accounts(before.uid, before.gid);
    for (const InodeId owner : Owner::accounts(after.uid, after.gid)) {
        if (std::ranges::count(old, owner) == 0 &&
            quota_refuses(ctx, ctx.t.rules.in_force(owner), moved))
            return Errc::dquot;
    }
    return Errc::ok;
}

Errc check_link(OpContext& ctx, const InodeRow& file, InodeId dir) {
    if (!charges_by_quota(ctx.t) || !has_further_quota(ctx.t, dir, file.parent)) return Errc::ok;
    if (has_further_quota(ctx.t, file.parent, dir)) return Errc::xdev;
    return check_quota(ctx, dir, ctx.t.tree.with_all_below(file), file.parent);
}

Errc check_links_below(OpContext& ctx, const InodeRow& tree, InodeId dir) {
    Tables& t = ctx.t;
    if (ctx.caller.uid == 0 || !charges_by_quota(t) || !has_further_quota(t, dir, tree.parent))
        return Errc::ok;
    std::vector<InodeId> inside{tree.ino};
    std::set<InodeId> charged;
    uint32_t left = kNamesSearched;
    for (size_t i = 0; i < inside.size(); ++i) {
        for (const auto& entry : t.dentries.page(inside[i], 0, left, true)) {
            if (--left == 0 || !entry.inode) return Errc::xdev;
            if (entry.inode->is_dir()) inside.push_back(entry.inode->ino);
            charged.insert(entry.inode->parent);
        }
    }
    for (const InodeId one : inside) charged.erase(one);
    const auto is_outside = [&](InodeId one) { return has_further_quota(t, dir, one); };
    return std::ranges::any_of(charged, is_outside) ? Errc::xdev : Errc::ok;
}

bool takes_charge(Tables& t, const InodeRow& file, InodeId dir) {
    return !file.is_dir() && file.nlink > 1 && charges_by_quota(t) &&
           has_further_quota(t, dir, file.parent) && !has_further_quota(t, file.parent, dir);
}

void keep_charge_in_quota(Tables& t, InodeRow& file) {
    if (file.is_dir() || file.nlink < 2 || !charges_by_quota(t)) return;
    auto link = t.dentries.place_of(file.ino);
    for (uint32_t seen = 0; link && seen < kLinksSearched; ++seen) {
        if (takes_charge(t, file, link->parent)) file.parent = link->parent;
        link = t.dentries.place_of(file.ino, link->parent);
    }
}

std::vector<RuleRow> quotas_of(Tables& t, const InodeRow& row) {
    std::vector<RuleRow> found;
    if (row.nlink == 0 && t.rules.has_quotas()) {
        for (const InodeId dir : t.holds.quota_dirs(row.ino)) {
            if (const RuleRow rule = t.rules.load(dir); rule.has_quota()) found.push_back(rule);
        }
    }
    if (found.empty()) found = t.rules.quotas_over(row.is_dir() ? row.ino : row.parent);
    add_owner_quotas(t, row, &found);
    return found;
}

std::vector<RuleRow> quotas_for_caller(Tables& t,
                                       const wire::CallerT& caller,
                                       const InodeRow& dir) {
    std::vector<RuleRow> found = t.rules.quotas_over(dir.ino);
    add_owner_quotas(t, born_in(dir, Birth{{}, 0, 0, caller.uid, caller.gid}, 0), &found);
    return found;
}

// The quotas of the file's directories are one room, under the number of the nearest.
void add_quota_rooms(Tables& t, InodeId ino, Reply* reply) {
    reply->quota.reset();
    reply->rooms.clear();
    reply->owner_quotas = t.rules.has_owner_quotas();
    if (!t.rules.has_quotas() && !reply->owner_quotas) return;
    reply->holes_are_free = t.format().has(Feature::stored_sums);
    const std::optional<InodeRow> row = t.inodes.load(ino);
    if (!row) return;
    std::vector<wire::QuotaRoom> rooms;
    for (const RuleRow& rule : quotas_of(t, *row)) {
        if (!rule.bytes.is_set()) continue;
        const uint64_t room =
            rule.room(rule.bytes, t.tree.quota_usage(rule.ino).bytes, t.state.now_ns);
        if (rooms.empty() || Owner::is_account(rule.ino)) {
            rooms.emplace_back(rule.ino.value, room, t.state.applied);
        } else if (room < rooms.front().bytes()) {
            rooms.front() = {rooms.front().root(), room, t.state.applied};
        }
    }
    if (!rooms.empty()) reply->quota = std::make_unique<wire::QuotaRoom>(merged_room(rooms));
    if (reply->owner_quotas) reply->rooms = std::move(rooms);
}

void follow_soft_limits(Tables& t, RuleRow& rule) {
    if (rule.bytes.soft == 0 && rule.inodes.soft == 0) return;
    const auto follow = [&t](Quota& quota, uint64_t used) {
        const bool passed = quota.soft != 0 && used > quota.soft;
        if (passed != (quota.since != 0)) quota.since = passed ? t.state.now_ns : 0;
    };
    const Sums used = t.tree.quota_usage(rule.ino);
    follow(rule.bytes, used.bytes);
    follow(rule.inodes, used.inodes());
}

std::set<InodeId> follow_soft_limits(Tables& t) {
    const auto follow = [&t](const RuleRow& before) {
        RuleRow rule = before;
        follow_soft_limits(t, rule);
        if (rule != before) t.rules.save(rule);
    };
    std::set<InodeId> charged = t.tree.take_charged();
    for (InodeId account : charged) {
        if (!Owner::is_account(account)) {
            for (const RuleRow& rule : t.rules.quotas_over(account)) follow(rule);
        } else if (t.rules.has_owner_quotas()) {
            follow(t.rules.load(account));
        }
    }
    return charged;
}

}  // namespace lumeofs::metad
