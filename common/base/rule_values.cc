// SPDX-License-Identifier: Apache-2.0
#include "common/base/rule_values.h"

#include "common/base/inode_flags.h"
#include "common/base/policy.h"
#include "common/base/quantities.h"
#include "common/base/text.h"

namespace lumeofs {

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
    std::string prefix, suffix;
    if (name == kPolicyName) {
        value = trim(value);
        if (value.find(",cold=") == value.npos) return std::string(value);
        prefix = value.substr(0, value.find('=') + 1);
        suffix = value.substr(std::min(value.find(',', prefix.size()), value.size()));
        value.remove_suffix(suffix.size());
    } else if (name != kTrashName &&
               !(name.starts_with(kQuotaPrefix) && name.ends_with(".grace"))) {
        return std::string(value);
    }
    LFS_ASSIGN(const Nanos span, parse_duration(value.substr(prefix.size())));
    return prefix + span_text(span) + suffix;
}

}  // namespace lumeofs
