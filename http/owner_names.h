// SPDX-License-Identifier: Apache-2.0
// The names that this host has for the users and groups in a list, for the argument `owner_names`.
// Only the IDs of an answer are resolved, so a visitor cannot enumerate the host's accounts.
// Blocking; thread-safe.
#pragma once

#include "common/admin/json.h"

namespace lumeofs::http {

// Adds "owner_name" to each item or its "removed_by" with a "uid", to each item with the "kind"
// user or group and an "id", and to each problem or event about the quota of one.
// An item whose ID is unknown, or any while the name service hangs, stays as it is.
void add_owner_names(Json* answer);

}  // namespace lumeofs::http
