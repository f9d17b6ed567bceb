// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/quotas.h"

#include <algorithm>

namespace lumeofs::metad {
namespace {

uint64_t room_in(const RuleRow& rule, const Quota& quota, uint64_t used, Nanos now) {
    const uint64_t limit = rule.limit(quota, now);
    return limit - std::min(used, limit);
}

constexpr uint32_t kLinksSearched = 256;
constexpr uint32_t kNamesSearched = 10'000;

bool charges_by_quota(Tables& t) { return t.rules.has_quotas() && t.directives.format() >= 2; }

// Some quota applies to `dir` but not to `other`.
bool has_further_quota(Tables& t, InodeId dir, InodeId other) {
    const std::vector<RuleRow> own = t.rules.quotas_over(dir);
    return !own.empty() &&
           std::ranges::count(t.rules.quotas_over(other), own.front().ino, &RuleRow::ino) == 0;
}

}  // namespace

Errc check_quota(OpContext& ctx, InodeId dir, const Sums& more, InodeId from) {
    if (!ctx.t.rules.has_quotas() || ctx.logged) return Errc::ok;
    const std::vector<RuleRow> common = ctx.t.rules.quotas_over(from);
    for (const RuleRow& rule : ctx.t.rules.quotas_over(dir)) {
        if (std::ranges::count(common, rule.ino, &RuleRow::ino) != 0) break;
        const Sums used = ctx.t.tree.below(rule.ino);
        const auto passes = [&](const Quota& quota, uint64_t has, uint64_t wants) {
            const bool grows = static_cast<int64_t>(wants) > 0;
            return quota.is_set() && grows && wants > room_in(rule, quota, has, ctx.now_ns);
        };
        if (passes(rule.bytes, used.bytes, more.bytes) ||
            passes(rule.inodes, used.inodes(), more.inodes()))
            return Errc::dquot;
    }
    return Errc::ok;
}

Errc check_growth(OpContext& ctx, const InodeRow& file, uint64_t size) {
    if (size <= file.size || file.nlink == 0) return Errc::ok;
    return check_quota(ctx, file.parent, {0, 0, size - file.size});
}

Errc check_link(OpContext& ctx, const InodeRow& file, InodeId dir) {
    if (!charges_by_quota(ctx.t) || !has_further_quota(ctx.t, dir, file.parent)) return Errc::ok;
    if (has_further_quota(ctx.t, file.parent, dir)) return Errc::xdev;
    return check_quota(ctx, dir, TreeTable::own(file), file.parent);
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

// A file without a name is held against the quota of its directory, though it is not charged.
std::unique_ptr<wire::QuotaRoom> quota_room(Tables& t, InodeId ino) {
    const std::optional<InodeRow> row = t.rules.has_quotas() ? t.inodes.load(ino) : std::nullopt;
    if (!row) return nullptr;
    InodeId root;
    uint64_t room = Quota::kNoLimit;
    for (const RuleRow& rule : t.rules.quotas_over(row->is_dir() ? ino : row->parent)) {
        if (!rule.bytes.is_set()) continue;
        if (!root) root = rule.ino;
        const uint64_t used = t.tree.below(rule.ino).bytes;
        room = std::min(room, room_in(rule, rule.bytes, used, t.state.now_ns));
    }
    return root ? std::make_unique<wire::QuotaRoom>(root.value, room, t.state.applied) : nullptr;
}

void follow_soft_limits(Tables& t, RuleRow& rule) {
    if (rule.bytes.soft == 0 && rule.inodes.soft == 0) return;
    const auto follow = [&t](Quota& quota, uint64_t used) {
        const bool passed = quota.soft != 0 && used > quota.soft;
        if (passed != (quota.since != 0)) quota.since = passed ? t.state.now_ns : 0;
    };
    const Sums used = t.tree.below(rule.ino);
    follow(rule.bytes, used.bytes);
    follow(rule.inodes, used.inodes());
}

void follow_soft_limits(Tables& t) {
    for (InodeId dir : t.tree.take_charged()) {
        for (const RuleRow& before : t.rules.quotas_over(dir)) {
            RuleRow rule = before;
            follow_soft_limits(t, rule);
            if (rule != before) t.rules.save(rule);
        }
    }
}

}  // namespace lumeofs::metad
