// SPDX-License-Identifier: Apache-2.0
#include "common/base/rule_values.h"

#include "common/base/inode_flags.h"
#include "common/base/policy.h"
#include "common/base/quantities.h"
#include "common/base/text.h"

namespace lumeofs {
namespace {

// A time keeps its capitals: `1M` is ambiguous.
Result<std::string> canonical_policy_field(std::string_view field) {
    constexpr std::string_view kCold = "cold=";
    std::string lower(field);
    for (char& c : lower) c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
    if (!lower.starts_with(kCold)) return lower;
    LFS_ASSIGN(const Nanos span, parse_duration(field.substr(kCold.size())));
    return std::string(kCold) + span_text(span);
}

Result<std::string> canonical_policy(std::string_view text) {
    for (std::string all;; all += ',') {
        const size_t comma = text.find(',');
        LFS_ASSIGN(const std::string field, canonical_policy_field(trim(text.substr(0, comma))));
        all += field;
        if (comma == text.npos) return all;
        text.remove_prefix(comma + 1);
    }
}

}  // namespace

bool is_quota_limit(std::string_view name) {
    return name.starts_with(kQuotaPrefix) &&
           (name.ends_with(".bytes") || name.ends_with(".inodes"));
}

Result<std::string> canonical_rule_value(std::string_view name, std::string_view value) {
    if (is_quota_limit(name)) {
        const size_t colon = value.find(':');
        LFS_ASSIGN(const uint64_t first, parse_size(value.substr(0, colon)));
        if (colon == value.npos) return std::to_string(first);
        LFS_ASSIGN(const uint64_t hard, parse_size(value.substr(colon + 1)));
        return std::to_string(first) + ":" + std::to_string(hard);
    }
    if (name == kPolicyName) return canonical_policy(value);
    if (name != kTrashName && !(name.starts_with(kQuotaPrefix) && name.ends_with(".grace")))
        return std::string(value);
    LFS_ASSIGN(const Nanos span, parse_duration(value));
    return span_text(span);
}

}  // namespace lumeofs
