// SPDX-License-Identifier: Apache-2.0
// The part of TreeReads (state_reads.h) that reports on quotas and on the usage of owners.
#include <algorithm>

#include "metad/namespace/files/orphans.h"
#include "metad/namespace/quotas/quota_loans.h"
#include "metad/namespace/quotas/quotas.h"
#include "metad/namespace/reads/state_reads.h"

namespace lumeofs::metad {
namespace {

constexpr uint32_t kQuotasScanned = 500;  // in one call

bool has_default_quotas(Tables& t) {
    return t.rules.load(default_account(Owner::Kind::user)).has_quota() ||
           t.rules.load(default_account(Owner::Kind::group)).has_quota();
}

}  // namespace

bool TreeReads::has_owner_quotas() { return tables().rules.has_owner_quotas(); }
Accounting TreeReads::accounting() { return tables().tree.accounting(); }

std::vector<InodeId> TreeReads::owner_accounts(InodeId after, uint32_t limit, bool only_limited) {
    Tables& t = tables();
    std::set<InodeId> found;
    if (!only_limited || has_default_quotas(t)) found = t.tree.owners(after, limit);
    for (const RuleRow& rule : t.rules.page_of_quotas(after, limit)) {
        if (Owner::is_account(rule.ino)) found.insert(rule.ino);
    }
    std::vector<InodeId> page(found.begin(), found.end());
    if (page.size() > limit) page.resize(limit);
    return page;
}

void TreeReads::add_quota_rooms(InodeId ino, wire::MetaReplyT* reply) {
    metad::add_quota_rooms(tables(), ino, reply);
}

void TreeReads::add_quota_states(InodeId dir, wire::MetaReplyT* reply) {
    reply->owner_quotas = has_owner_quotas();
    metad::add_quota_states(tables(), {dir}, reply);
}

std::map<SessionId, uint32_t> TreeReads::quota_loans(InodeId account) {
    return tables().loans.of_account(account);
}

bool TreeReads::saw_forfeited_loan() { return tables().quota_watch.saw_forfeit; }

std::vector<InodeId> TreeReads::quotas_charged_with(InodeId orphan) {
    Tables& t = tables();
    if (!t.rules.has_quotas() && !t.rules.has_owner_quotas()) return {};
    const std::optional<InodeRow> row = t.inodes.load_any(orphan);
    if (!row || TreeTable::while_held(*row) == Sums()) return {};
    std::vector<InodeId> accounts;
    for (const RuleRow& rule : quotas_of(t, *row)) accounts.push_back(rule.ino);
    return accounts;
}

bool TreeReads::has_outdated_charge(InodeId orphan) {
    Tables& t = tables();
    const std::optional<InodeRow> row = t.inodes.load_any(orphan);
    return row && row->has(InodeFlags::kHeld) != has_active_holder(t, orphan);
}

void TreeReads::note_growth(InodeId ino, uint64_t bytes, Nanos now) {
    Tables& t = tables();
    const std::optional<InodeRow> file = t.inodes.load(ino);
    if (!file) return;
    for (const RuleRow& rule : quotas_of(t, *file)) {
        const uint64_t room =
            rule.room(rule.bytes, t.tree.quota_usage(rule.ino).bytes, t.state.now_ns);
        if (rule.bytes.is_set() && bytes > room) t.quota_watch.refused(rule.ino, {now, true, room});
    }
}

QuotaStatus TreeReads::quota_status(InodeId account, Nanos now) {
    Tables& t = tables();
    const RuleRow rule = t.rules.in_force(account);
    const bool has_default = rule != t.rules.load(account);
    const Sums used = t.tree.quota_usage(account);
    const uint64_t bytes = rule.room(rule.bytes, used.bytes, now);
    const uint64_t inodes = rule.room(rule.inodes, used.inodes(), now);
    if (bytes == 0 || inodes == 0)
        return {rule, used, QuotaStatus::Level::full, bytes == 0, has_default};
    const auto known = t.quota_watch.refusals.find(account);
    if (known == t.quota_watch.refusals.end())
        return {.rule = rule, .used = used, .has_default = has_default};
    const QuotaWatch::Refusal refusal = known->second;
    if (now - refusal.time < QuotaStatus::kRefusalShown &&
        (refusal.of_bytes ? bytes : inodes) <= refusal.room)
        return {rule, used, QuotaStatus::Level::refused, refusal.of_bytes, has_default};
    t.quota_watch.refusals.erase(known);
    return {.rule = rule, .used = used, .has_default = has_default};
}

std::vector<QuotaStatus> TreeReads::full_quotas(Nanos now) {
    Tables& t = tables();
    QuotaWatch& watch = t.quota_watch;
    std::set<InodeId> suspects = std::exchange(watch.full, {});
    for (const auto& [account, refusal] : watch.refusals) suspects.insert(account);
    const std::vector<RuleRow> page = t.rules.page_of_quotas(watch.scanned, kQuotasScanned);
    watch.scanned = page.size() < kQuotasScanned ? kBeforeOwners : page.back().ino;
    for (const RuleRow& rule : page) suspects.insert(rule.ino);
    if (has_default_quotas(t)) {
        const std::vector<InodeId> owners =
            owner_accounts(watch.owners_scanned, kQuotasScanned, false);
        watch.owners_scanned = owners.size() < kQuotasScanned ? kBeforeOwners : owners.back();
        suspects.insert(owners.begin(), owners.end());
    }

    std::vector<QuotaStatus> found;
    for (const InodeId account : suspects) {
        const QuotaStatus status = quota_status(account, now);
        if (status.level == QuotaStatus::Level::has_room || !status.rule.has_quota()) continue;
        if (!Owner::is_account(account) && !t.inodes.load(account)) continue;  // in the trash
        found.push_back(status);
        if (watch.full.size() < QuotaWatch::kRememberedMax) watch.full.insert(account);
    }
    return found;
}

}  // namespace lumeofs::metad
