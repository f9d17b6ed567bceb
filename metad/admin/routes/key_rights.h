// SPDX-License-Identifier: Apache-2.0
// The rights of a new key, from the arguments of its request. Pure.
#pragma once

#include "common/admin/api.h"
#include "common/wire/messages.h"

namespace lumeofs::metad {

// The directory at exported_path().
struct KeyDirectory {
    std::optional<uint32_t> group;
    InodeId root;
    uint64_t snapshot = 0;
};

Status wrong_argument(const ApiRequest& request, std::string_view key, std::string_view expected);

// The argument `export`, followed by `bucket` if there is one.
Result<std::string> exported_path(const ApiRequest& request);

// These require the key's role.
Status read_export(const ApiRequest& request, const KeyDirectory& in, wire::CredentialT* key);
Status read_expiry(const ApiRequest& request, Nanos now, wire::CredentialT* key);
Status read_bounds(const ApiRequest& request, Nanos now, wire::CredentialT* key);

// Gives the key its manager's limits. Errc::perm: it asks for more than a manager may issue.
// Requires that its directory was looked up from the manager's.
Status limit_to_manager(const wire::CredentialT& manager, wire::CredentialT* key);

void copy_rights(const wire::CredentialT& from, wire::CredentialT* to);
// Of client keys; lifetimes may differ.
bool have_same_rights(const wire::CredentialT& one, const wire::CredentialT& other);

}  // namespace lumeofs::metad
