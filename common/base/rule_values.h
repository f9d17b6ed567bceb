// SPDX-License-Identifier: Apache-2.0
// The values of the `lumeofs.*` attributes enter the Raft log as text, in a narrow grammar that all
// releases apply alike. Clients and the admin API translate other spellings into it first. Pure.
#pragma once

#include <string>
#include <string_view>

#include "common/base/result.h"

namespace lumeofs {

inline constexpr std::string_view kQuotaPrefix = "lumeofs.quota.";

// The attribute is the byte or inode limit of a directory, a user or a group.
bool is_quota_limit(std::string_view name);

// Ranges are checked when the entry is applied. Values of other attributes are returned unchanged.
Result<std::string> canonical_rule_value(std::string_view name, std::string_view value);

}  // namespace lumeofs
