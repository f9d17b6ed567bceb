// SPDX-License-Identifier: Apache-2.0
// Owner: a user or a group, and the account under which its usage and its quota are stored.
//
// An account is a key of the tables `tree` and `rule`, as the inode number of a directory is. The
// accounts of owners have the top bit set, so SQLite sorts them below 0: users first, then groups.
// They are written from cluster format 2 on, and only after an administrator has asked for them.
// Pure.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

#include "common/base/ids.h"

namespace lumeofs::metad {

// Precedes the accounts of all owners. Its row in `tree` records how far they have been counted.
inline constexpr InodeId kBeforeOwners{uint64_t{1} << 63};

inline constexpr std::string_view kAccountingName = "lumeofs.quota.accounting";

enum class Accounting : uint8_t { off, counting, on };

inline std::string_view accounting_text(Accounting state) {
    return state == Accounting::off ? "off" : state == Accounting::on ? "on" : "counting";
}

struct Owner {
    enum class Kind : uint8_t { user = 1, group = 2 };
    Kind kind = Kind::user;
    uint32_t id = 0;

    InodeId account() const {
        return InodeId{kBeforeOwners.value | (static_cast<uint64_t>(kind) << 32) | id};
    }
    std::string_view kind_text() const { return kind == Kind::user ? "user" : "group"; }
    std::string text() const { return std::string(kind_text()) + " " + std::to_string(id); }

    static bool is_account(InodeId key) { return key > kBeforeOwners; }
    static Owner of(InodeId account) {
        return {static_cast<Kind>((account.value >> 32) & 3), static_cast<uint32_t>(account.value)};
    }
    static std::array<InodeId, 2> accounts(uint32_t uid, uint32_t gid) {
        return {Owner{Kind::user, uid}.account(), Owner{Kind::group, gid}.account()};
    }
};

}  // namespace lumeofs::metad
