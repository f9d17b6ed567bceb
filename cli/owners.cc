// SPDX-License-Identifier: Apache-2.0
#include "cli/owners.h"

#include <grp.h>
#include <pwd.h>

#include <map>

#include "cli/format.h"
#include "common/base/text.h"

namespace lumeofs::cli {

Result<uint64_t> owner_id_of(const std::string& text, bool is_user) {
    if (const passwd* user = is_user ? getpwnam(text.c_str()) : nullptr)
        return uint64_t{user->pw_uid};
    if (const group* members = is_user ? nullptr : getgrnam(text.c_str()))
        return uint64_t{members->gr_gid};
    if (const auto number = parse_number(text)) return *number;
    return Status(
        Errc::inval,
        format("this host has no {} '{}'; give its numeric ID", is_user ? "user" : "group", text));
}

std::string user_name(const Json& uid) {
    if (uid.is_null()) return "-";
    static std::map<uint64_t, std::string> known;
    const auto [name, is_new] = known.try_emplace(uid.number(), uid.text());
    if (const passwd* user = is_new ? getpwuid(static_cast<uid_t>(uid.number())) : nullptr)
        name->second = user->pw_name;
    return name->second;
}

std::string owner_name(uint32_t id, bool is_user) {
    if (const passwd* user = is_user ? getpwuid(id) : nullptr) return user->pw_name;
    const group* members = is_user ? nullptr : getgrgid(id);
    return members != nullptr ? members->gr_name : "";
}

std::string with_quota_owner(const Json& code, std::string text) {
    constexpr std::string_view kLead = "the quota of ";
    const size_t at = text.find(kLead);
    if (code.text() != "QUOTA_FULL" || at == text.npos) return text;
    std::string_view rest = std::string_view(text).substr(at + kLead.size());
    const std::string_view kind = take_until(rest, ' '), number = take_until(rest, ' ');
    const uint64_t id = parse_number(number).value_or(UINT64_MAX);
    if ((kind != "user" && kind != "group") || id > UINT32_MAX) return text;
    const std::string name = owner_name(static_cast<uint32_t>(id), kind == "user");
    if (name.empty()) return text;
    return text.insert(at + kLead.size() + kind.size() + 1 + number.size(), " (" + name + ")");
}

Result<Ownership> parse_ownership(const std::string& text) {
    if (text.empty() || text.ends_with(':'))
        return Status(Errc::inval, format("expected USER, USER:GROUP or :GROUP, not '{}'", text));
    const auto id_of = [](const std::string& word, bool is_user) -> Result<uint32_t> {
        LFS_ASSIGN(const uint64_t id, owner_id_of(word, is_user));
        if (id < UINT32_MAX) return static_cast<uint32_t>(id);
        return Status(Errc::inval, format("the ID {} is above {}", word, UINT32_MAX - 1));
    };
    Ownership owner;
    const size_t colon = text.find(':');
    if (colon != 0) {
        LFS_ASSIGN(owner.uid, id_of(text.substr(0, colon), true));
    }
    if (colon != std::string::npos) {
        LFS_ASSIGN(owner.gid, id_of(text.substr(colon + 1), false));
    }
    return owner;
}

}  // namespace lumeofs::cli
