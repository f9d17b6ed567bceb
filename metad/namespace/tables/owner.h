// SPDX-License-Identifier: Apache-2.0
// The accounts under which the usage and the quotas of users and groups are stored.
//
// An account is a key of the tables `tree` and `rule`, as the inode number of a directory is. The
// accounts of owners have the top bit set, so SQLite sorts them below 0: users first, then groups.
// They are written from cluster format 2 on, and only after an administrator has asked for them.
// Pure.
#pragma once

#include <cstdint>
#include <string_view>

#include "common/base/owner.h"

namespace lumeofs::metad {

using lumeofs::kBeforeOwners;
using lumeofs::Owner;

// From format 4 on, the rule of this account has the limits of all users, or all groups, that lack
// their own. It follows the accounts of all groups, and has no usage.
inline constexpr uint64_t kDefaultOwnerBit = uint64_t{1} << 34;
inline InodeId default_account(Owner::Kind kind) {
    return InodeId{Owner{kind}.account().value | kDefaultOwnerBit};
}
inline bool is_default_account(InodeId key) {
    return Owner::is_account(key) && (key.value & kDefaultOwnerBit) != 0;
}

inline constexpr std::string_view kAccountingName = "lumeofs.quota.accounting";

enum class Accounting : uint8_t { off, counting, on };

inline std::string_view accounting_text(Accounting state) {
    return state == Accounting::off ? "off" : state == Accounting::on ? "on" : "counting";
}

}  // namespace lumeofs::metad
