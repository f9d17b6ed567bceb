// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/quotas/quota_loans.h"

#include <algorithm>

#include "common/base/planted_bug.h"

namespace lumeofs::metad {
namespace {

constexpr uint64_t kLoanStep = 4'096;
constexpr uint64_t kLendableLeast = 64;  // below this, recalls would cost more than loans save
constexpr uint64_t kLoanShare = 4;

uint64_t lent_inodes(Tables& t, InodeId account) {
    uint64_t sum = 0;
    for (const auto& [session, inodes] : t.loans.of_account(account)) sum += inodes;
    return sum;
}

uint64_t unlent_inodes(Tables& t, const RuleRow& rule, uint64_t lent) {
    const uint64_t limit = rule.inodes.soft != 0 ? rule.inodes.soft : rule.inodes.hard;
    return limit - std::min(limit, t.tree.quota_usage(rule.ino).inodes() + lent);
}

uint32_t further_loan(Tables& t, const RuleRow& rule, uint32_t kept) {
    if (!rule.inodes.is_set() || kept >= 2 * kLoanStep) return 0;
    if (Owner::is_account(rule.ino) && t.tree.accounting() != Accounting::on) return 0;
    const uint64_t free = unlent_inodes(t, rule, lent_inodes(t, rule.ino));
    return free < kLendableLeast ? 0
                                 : static_cast<uint32_t>(std::min(kLoanStep, free / kLoanShare));
}

std::vector<RuleRow> quotas_of_account(Tables& t, InodeId account) {
    if (!Owner::is_account(account)) return t.rules.quotas_over(account);
    const RuleRow rule = t.rules.has_owner_quotas() ? t.rules.in_force(account) : RuleRow();
    return rule.has_quota() ? std::vector{rule} : std::vector<RuleRow>();
}

void add_quota_state(Tables& t, const RuleRow& rule, uint32_t lent, Reply* reply) {
    uint64_t room = Quota::kNoLimit;
    for (const RuleRow& one : quotas_of_account(t, rule.ino))
        room =
            std::min(room, one.room(one.bytes, t.tree.quota_usage(one.ino).bytes, t.state.now_ns));
    reply->quota_states.emplace_back(wire::QuotaRoom(rule.ino.value, room, t.state.applied),
                                     lent,
                                     rule.bytes.is_set(),
                                     rule.inodes.is_set());
    reply->holes_are_free = t.format().has(Feature::stored_sums);
}

}  // namespace

void settle_loans(OpContext& ctx, const wire::QuotaLoansT& request, Reply* reply) {
    Tables& t = ctx.t;
    std::map<InodeId, uint32_t> unlisted = t.loans.of_session(ctx.session);
    std::set<InodeId> listed;
    for (const wire::LoanRequest& asked : request.accounts) {
        const InodeId account{asked.account()};
        if (!listed.insert(account).second) continue;
        const uint32_t before = unlisted[account], kept = std::min(before, asked.keep());
        unlisted.erase(account);
        if (kept != before) t.loans.save(ctx.session, account, kept);
        const RuleRow rule = t.rules.in_force(account);
        const uint32_t more = asked.wants_more() ? further_loan(t, rule, kept) : 0;
        if (more != 0) t.loans.save(ctx.session, account, kept + more);
        add_quota_state(t, rule, kept + more, reply);
    }
    for (const auto& [account, inodes] : unlisted) t.loans.save(ctx.session, account, 0);
}

bool loans_obstruct(Tables& t, const RuleRow& rule, uint64_t inodes) {
    if (!rule.inodes.is_set() || static_cast<int64_t>(inodes) <= 0) return false;
    const uint64_t lent = planted_bug("ns.loans_ignored") ? 0 : lent_inodes(t, rule.ino);
    if (lent == 0 || inodes <= unlent_inodes(t, rule, lent)) return false;
    t.loans.obstacle = rule.ino;
    return true;
}

void add_quota_states(Tables& t, const std::set<InodeId>& accounts, Reply* reply) {
    std::set<InodeId> added;
    for (const InodeId account : accounts) {
        for (const RuleRow& rule : quotas_of_account(t, account)) {
            if (added.insert(rule.ino).second) add_quota_state(t, rule, 0, reply);
        }
    }
}

}  // namespace lumeofs::metad
