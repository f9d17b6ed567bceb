// SPDX-License-Identifier: Apache-2.0
// The names that this host has for the users and groups in a list, for the argument `owner_names`.
// Only the IDs of an answer are resolved, so a visitor cannot enumerate the host's accounts.
// Blocking; thread-safe.
#pragma once

#include "common/admin/json.h"

namespace lumeofs::http {

// Adds "owner_name" to each item with a "uid", or with the "kind" user or group and an "id".
// An item whose ID is unknown, or any while the name service hangs, stays as it is.
void add_owner_names(Json* list);

}  // namespace lumeofs::http
