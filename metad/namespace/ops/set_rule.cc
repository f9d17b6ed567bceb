// SPDX-License-Identifier: Apache-2.0
// The virtual xattrs `lumeofs.*`: policies, quotas and the trash are set and read as text.
#include <fmt/format.h>

#include <algorithm>

#include "common/base/rule_values.h"
#include "common/base/words.h"
#include "metad/namespace/apply/replies.h"
#include "metad/namespace/files/file_data.h"
#include "metad/namespace/files/names.h"
#include "metad/namespace/quotas/quotas.h"

namespace lumeofs::metad {

namespace {

constexpr size_t kValueBytesMax = 100;
constexpr std::string_view kUnits = "KMGTP";

Result<uint64_t> parse_amount(std::string_view text) {
    const size_t unit = text.empty() ? std::string_view::npos : kUnits.find(text.back());
    const size_t shift = unit == std::string_view::npos ? 0 : 10 * (unit + 1);
    const auto number = parse_number(text.substr(0, text.size() - (shift != 0 ? 1 : 0)));
    if (number && *number < Quota::kNoLimit >> shift) return *number << shift;
    return Status(Errc::inval,
                  fmt::format("expected HARD or SOFT:HARD, each a whole number that may end in K, "
                              "M, G, T or P; found '{}'",
                              text));
}

std::string amount_text(uint64_t amount) {
    std::string unit;
    for (size_t i = 0; i < kUnits.size() && amount != 0 && amount % 1024 == 0; ++i) {
        amount /= 1024;
        unit = kUnits[i];
    }
    return std::to_string(amount) + unit;
}

// The grace that has begun goes on.
Status set_quota(Quota& quota, std::optional<std::string_view> text) {
    const size_t colon = text ? text->find(':') : std::string_view::npos;
    LFS_ASSIGN(quota.hard, parse_amount(text ? text->substr(colon + 1) : "0"));
    LFS_ASSIGN(quota.soft,
               parse_amount(colon == std::string_view::npos ? "0" : text->substr(0, colon)));
    if (quota.soft == 0) quota.since = 0;
    if (quota.hard == 0 || quota.soft <= quota.hard) return Status();
    return Status(Errc::inval, fmt::format("in '{}' the soft limit is above the hard one", *text));
}

Status set_span(std::optional<Nanos>& span, std::optional<std::string_view> text) {
    span.reset();
    if (text) {
        LFS_ASSIGN(span, parse_span(*text));
    }
    return Status();
}

Status set_policy(Tables& t, RuleRow& rule, std::optional<std::string_view> text) {
    rule.policy.reset();
    if (!text) return Status();
    LFS_ASSIGN(rule.policy,
               t.format().has(Feature::storage_classes) ? parse_policy(*text)
                                                        : parse_format_2_policy(*text));
    const auto chunkds = std::ranges::count_if(t.nodes.all(), [](const NodeRow& node) {
        return node.state != static_cast<uint8_t>(wire::NodeState::removed);
    });
    const uint32_t least = t.state.cluster.min_write_replicas;
    const auto fits = [&](uint32_t count) {
        return count == 0 || (count >= least && count <= chunkds);
    };
    if (fits(rule.policy->replicas) && fits(rule.policy->cold_replicas)) return Status();
    return Status(Errc::inval,
                  fmt::format("expected {} (min_write_replicas) to {} (the chunkds) replicas; "
                              "found '{}'",
                              least,
                              chunkds,
                              *text));
}

Status change_rule(Tables& t,
                   const InodeRow& row,
                   RuleRow& rule,
                   std::string_view name,
                   std::optional<std::string_view> text) {
    if (name == kDirstatName || name == kChunksName) return Status(Errc::perm);
    if (name == kPolicyName && (row.is_dir() || row.is_regular())) return set_policy(t, rule, text);
    const auto of_directory = [&row](const Status& set) {
        return row.is_dir() ? set : Status(Errc::notdir);
    };
    if (name == kPolicyName) return Status(Errc::perm);
    if (name == kQuotaBytesName) return of_directory(set_quota(rule.bytes, text));
    if (name == kQuotaInodesName) return of_directory(set_quota(rule.inodes, text));
    if (name == kQuotaGraceName) return of_directory(set_span(rule.grace, text));
    if (name == kTrashName) return of_directory(set_span(rule.trash, text));
    return Status(Errc::opnotsupp);
}

Result<std::string> quota_text(const Quota& quota) {
    if (!quota.is_set()) return Errc::nodata;
    return (quota.soft != 0 ? amount_text(quota.soft) + ":" : "") + amount_text(quota.hard);
}

std::string sums_text(const Sums& sums) {
    return fmt::format("files={} dirs={} bytes={}", sums.files, sums.dirs, sums.bytes);
}

// An attribute `lumeofs.quota.user.ID.FIELD` or `lumeofs.quota.group.ID.FIELD`.
// From format 4 on, ID may be `default`.
struct OwnerField {
    InodeId account;
    std::string_view field;
};

std::optional<OwnerField> parse_owner_field(Tables& t, std::string_view name) {
    for (const Owner::Kind kind : {Owner::Kind::user, Owner::Kind::group}) {
        const std::string prefix = fmt::format("{}{}.", kQuotaPrefix, Owner{kind}.kind_text());
        const size_t dot = name.find('.', prefix.size());
        if (!name.starts_with(prefix) || dot == std::string_view::npos) continue;
        const std::string_view who = name.substr(prefix.size(), dot - prefix.size());
        const std::string_view field = name.substr(dot + 1);
        if (who == "default" && t.format().has(Feature::default_quotas))
            return OwnerField{default_account(kind), field};
        if (const auto id = parse_number(who); id && *id <= UINT32_MAX)
            return OwnerField{Owner{kind, static_cast<uint32_t>(*id)}.account(), field};
    }
    return std::nullopt;
}

// Before format 2 these names are unknown, as they are to the previous release.
bool is_about_owners(Tables& t, const InodeRow& row, std::string_view name) {
    return row.ino == kRootInode && (name == kAccountingName || parse_owner_field(t, name)) &&
           t.format().has(Feature::owner_quotas);
}

Status change_owner_quota(RuleRow& rule,
                          std::string_view field,
                          std::optional<std::string_view> text) {
    if (field == "bytes") return set_quota(rule.bytes, text);
    if (field == "inodes") return set_quota(rule.inodes, text);
    if (field == "grace") return set_span(rule.grace, text);
    return Status(field == "usage" ? Errc::perm : Errc::opnotsupp);
}

// The first step of the count is taken at once, and completes it for a small volume.
Status set_owner_rule(Tables& t, std::string_view name, std::optional<std::string_view> text) {
    const std::optional<OwnerField> named = parse_owner_field(t, name);
    if (!named && text != "on") return Status(Errc::inval, "accounting can only be set to 'on'");
    const RuleRow before = named ? t.rules.load(named->account) : RuleRow();
    RuleRow rule = before;
    if (named) LFS_TRY(change_owner_quota(rule, named->field, text));
    if (!text && rule == before) return Status(Errc::nodata);
    const bool is_default = is_default_account(rule.ino);
    // A grace period would need a row for each owner.
    if (is_default && (rule.bytes.soft != 0 || rule.inodes.soft != 0 || rule.grace))
        return Status(Errc::inval, "a default quota has only hard limits, and no grace period");
    // Mirrors, restores and repairs write as root.
    if (named && !is_default && Owner::of(rule.ino).id == 0)
        return Status(Errc::inval, "user 0 and group 0 (root) cannot have a quota");

    if (t.tree.accounting() == Accounting::off) t.tree.count_owners();
    follow_soft_limits(t, rule);
    if (named) t.rules.save(rule);
    return Status();
}

Result<std::string> owner_rule_text(Tables& t, std::string_view name) {
    const std::optional<OwnerField> named = parse_owner_field(t, name);
    if (!named) return std::string(accounting_text(t.tree.accounting()));
    const RuleRow rule = t.rules.load(named->account);
    if (named->field == "bytes") return quota_text(rule.bytes);
    if (named->field == "inodes") return quota_text(rule.inodes);
    if (named->field == "grace" && rule.grace) return span_text(*rule.grace);
    if (named->field == "usage" && t.tree.accounting() == Accounting::on)
        return sums_text(t.tree.below(rule.ino));
    return named->field == "grace" || named->field == "usage" ? Errc::nodata : Errc::opnotsupp;
}

// As many as an xattr has room for.
std::string chunks_text(Tables& t, const InodeRow& row) {
    constexpr uint32_t kListed = 400;
    std::string text;
    uint32_t next = 0;
    for (const MapRow& map : live_range(t, row, 0, kLastChunkIndex, kListed, &next)) {
        const ChunkRow chunk = t.chunks.load(map.chunk).value_or(ChunkRow());
        const wire::ChunkGrantT grant = grant_of(chunk);
        const Policy form = chunk.stripe
                                ? Policy{0, chunk.stripe->k, chunk.stripe->m(), Policy::kUsualCold}
                                : Policy{static_cast<uint32_t>(chunk.members.size())};
        const std::string line = fmt::format("{} chunk={} epoch={} {} {}\n",
                                             map.index,
                                             grant.chunk,
                                             grant.epoch,
                                             form.text(),
                                             fmt::join(grant.members, ","));
        if (text.size() + line.size() > kMaxXattrValueBytes - kValueBytesMax) return text + "...\n";
        text += line;
    }
    return next != 0 ? text + "...\n" : text;
}

Result<std::string> rule_text(Tables& t, const InodeRow& row, std::string_view name) {
    if (is_about_owners(t, row, name)) return owner_rule_text(t, name);
    const RuleRow rule = row.has(InodeFlags::kRule) ? t.rules.load(row.ino) : RuleRow();
    const auto of_directory = [&row](Result<std::string> text) {
        return row.is_dir() ? std::move(text) : Result<std::string>(Errc::notdir);
    };
    const auto span = [](std::optional<Nanos> time) {
        return time ? Result<std::string>(span_text(*time)) : Errc::nodata;
    };
    if (name == kPolicyName) return policy_of(t, row.ino).text();
    if (name == kQuotaBytesName) return of_directory(quota_text(rule.bytes));
    if (name == kQuotaInodesName) return of_directory(quota_text(rule.inodes));
    if (name == kQuotaGraceName) return of_directory(span(rule.grace));
    if (name == kTrashName) return of_directory(span(rule.trash));
    if (name == kChunksName)
        return row.is_dir() ? Result<std::string>(Errc::isdir) : chunks_text(t, row);
    if (name != kDirstatName) return Errc::opnotsupp;
    return of_directory(sums_text(t.tree.below(row.ino)));
}

}  // namespace

Policy policy_of(Tables& t, InodeId ino) {
    Policy policy = t.rules.policy_of(ino).value_or(Policy());
    if (policy.replicas == 0) policy.replicas = std::max(1u, t.state.cluster.default_replicas);
    // The policy may be older than the growth of the cluster.
    policy.replicas = std::max(policy.replicas, t.state.cluster.min_write_replicas);
    if (policy.cold_replicas != 0)
        policy.cold_replicas = std::max(policy.cold_replicas, t.state.cluster.min_write_replicas);
    return policy;
}

Reply set_rule(OpContext& ctx, InodeRow row, std::string_view name, std::optional<View> value) {
    if (ctx.caller.uid != 0) return reply_error(Errc::perm);
    std::optional<std::string_view> text;
    if (value) text = as_text(*value).substr(0, kValueBytesMax);
    if (text && text->ends_with('\n')) text->remove_suffix(1);
    if (is_about_owners(ctx.t, row, name)) {
        const Status set = set_owner_rule(ctx.t, name, text);
        return set.is_ok() ? reply_attr(row) : reply_error(set);
    }
    const RuleRow before = ctx.t.rules.load(row.ino);
    RuleRow rule = before;
    if (Status set = change_rule(ctx.t, row, rule, name, text); !set.is_ok())
        return reply_error(set);
    if (!value && rule == before) return reply_error(Errc::nodata);

    follow_soft_limits(ctx.t, rule);
    row.flags &= ~InodeFlags::kRule;
    if (rule != RuleRow{row.ino}) row.flags |= InodeFlags::kRule;
    touch(row, ctx.now_ns);
    ctx.t.inodes.update(row);
    ctx.t.rules.save(rule);
    if (rule.policy != before.policy) ctx.t.due.save_walk({row.ino, ctx.index});
    return reply_attr(row);
}

Reply get_rule(Tables& t, const InodeRow& row, std::string_view name) {
    const Result<std::string> text = rule_text(t, row, name);
    if (!text) return reply_error(text.code());
    Reply reply;
    reply.data.assign(text->begin(), text->end());
    return reply;
}

}  // namespace lumeofs::metad
