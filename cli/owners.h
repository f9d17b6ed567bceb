// SPDX-License-Identifier: Apache-2.0
// Users and groups on the command line. Names are those of this host.
// Blocking; single-thread: main.
#pragma once

#include <optional>
#include <string>

#include "common/admin/json.h"
#include "common/base/result.h"

namespace lumeofs::cli {

// As for chown(1), a name takes precedence over a number.
Result<uint64_t> owner_id_of(const std::string& text, bool is_user);
std::string user_name(const Json& uid);             // or the number; "-" for null
std::string owner_name(uint32_t id, bool is_user);  // "" if this host has none
// The text of a problem or an event, with the name after the ID if it is about an owner's quota.
std::string with_quota_owner(const Json& code, std::string text);

struct Ownership {
    std::optional<uint32_t> uid, gid;
};
Result<Ownership> parse_ownership(const std::string& text);  // USER, USER:GROUP or :GROUP

}  // namespace lumeofs::cli
