// SPDX-License-Identifier: Apache-2.0
#include "metad/admin/health/quota_states.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/words.h"
#include "metad/jobs/base/paths.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kQuotasNamed = 10;
constexpr uint32_t kRowsForQuotaPaths = 300;

std::string quota_state(const QuotaStatus& status, Nanos now) {
    if (status.level == QuotaStatus::Level::full) return "full";
    if (status.level == QuotaStatus::Level::refused) return "refused";
    const RuleRow& rule = status.rule;
    Nanos since = INT64_MAX;
    for (const Quota& quota : {rule.bytes, rule.inodes}) {
        if (quota.since != 0) since = std::min(since, quota.since);
    }
    if (since == INT64_MAX) return "ok";
    return "soft, " + time_text(since + rule.grace.value_or(RuleRow::kUsualGrace) - now) + " left";
}

std::string quota_usage_text(const QuotaStatus& status, Nanos now) {
    const Quota& quota = status.of_bytes ? status.rule.bytes : status.rule.inodes;
    const uint64_t limit = status.rule.limit(quota, now);
    const std::string used =
        status.of_bytes ? size_text(status.used.bytes) + " of " + size_text(limit)
                        : fmt::format("{} of {}", status.used.inodes(), count_text(limit, "inode"));
    return used + (limit == quota.hard ? " used" : " used, and the grace period is over");
}

}  // namespace

Json quota_json(Leader& leader, InodeId account, Json subject) {
    const auto unless_zero = [](uint64_t limit) { return limit == 0 ? Json() : Json(limit); };
    const Nanos now = leader.cluster_time();
    const QuotaStatus status = leader.state.quota_status(account, now);
    const RuleRow& rule = status.rule;
    return subject.merge({{"used_bytes", status.used.bytes},
                          {"soft_bytes", unless_zero(rule.bytes.soft)},
                          {"limit_bytes", unless_zero(rule.bytes.hard)},
                          {"used_inodes", status.used.inodes()},
                          {"soft_inodes", unless_zero(rule.inodes.soft)},
                          {"limit_inodes", unless_zero(rule.inodes.hard)},
                          {"grace_seconds", rule.grace.value_or(RuleRow::kUsualGrace) / kSecond},
                          {"state", quota_state(status, now)}});
}

Json owner_quota_json(Leader& leader, InodeId account) {
    const Owner owner = Owner::of(account);
    const bool is_default = is_default_account(account);
    Json quota =
        quota_json(leader,
                   account,
                   {{"kind", owner.kind_text()}, {"id", is_default ? Json() : Json(owner.id)}});
    quota.set("default",
              is_default || leader.state.quota_status(account, leader.cluster_time()).has_default);
    if (leader.state.accounting() == Accounting::counting) quota.set("state", "counting");
    return quota;
}

FullQuotas gather_full_quotas(Leader& leader) {
    const Nanos now = std::max(leader.state.last_now_ns(), leader.loop.wall_now());
    const std::vector<QuotaStatus> all = leader.state.full_quotas(now);
    FullQuotas found{all.size()};
    Paths paths(leader.state, kRowsForQuotaPaths);
    for (size_t i = 0; i < std::min(all.size(), kQuotasNamed); ++i) {
        const InodeId account = all[i].rule.ino;
        const bool of_owner = Owner::is_account(account);
        const Owner owner = Owner::of(account);
        found.first.push_back(
            {of_owner ? owner.text() : paths.called(account),
             of_owner ? fmt::format("--{} {}", owner.kind_text(), owner.id) : "PATH",
             quota_usage_text(all[i], now),
             all[i].of_bytes,
             all[i].level == QuotaStatus::Level::full});
    }
    return found;
}

void diagnose_quotas(const Facts& facts, std::vector<Problem>& found) {
    const FullQuotas& full = facts.full_quotas;
    for (const FullQuotas::One& one : full.first) {
        found.push_back({"QUOTA_FULL",
                         one.subject,
                         fmt::format("the quota of {} {}: {}",
                                     one.subject,
                                     one.is_full ? "is full" : "has refused a request",
                                     one.usage),
                         {{"show all quotas", "lumeofs quota list"},
                          {"delete files, or raise the limit",
                           fmt::format("lumeofs quota set {} --{} LIMIT",
                                       one.operand,
                                       one.of_bytes ? "bytes" : "inodes")}}});
    }
    if (full.count > full.first.size())
        found.back().title += fmt::format(" (and {} more like it)", full.count - full.first.size());
}

}  // namespace lumeofs::metad
