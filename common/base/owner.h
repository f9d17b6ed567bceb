// SPDX-License-Identifier: Apache-2.0
// Owner: a user or a group, and the number of its quota account, which no inode can have. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <string>
#include <string_view>

#include "common/base/ids.h"

namespace lumeofs {

// Precedes the accounts of all owners. Its row in `tree` records how far they have been counted.
inline constexpr InodeId kBeforeOwners{uint64_t{1} << 63};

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

}  // namespace lumeofs
