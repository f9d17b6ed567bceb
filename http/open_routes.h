// SPDX-License-Identifier: Apache-2.0
// What a local user without a token may see of a cluster with keys: health, and figures that name
// no file, user, volume, key or client. Routes, arguments, metric labels and the fields of lists
// with free text are closed unless they are listed here. Pure.
#pragma once

#include "common/admin/api.h"

namespace lumeofs::http {

bool is_open_to_local_users(const ApiRequest& request);
// The part of an open route's answer that they may see.
Json open_part(const ApiRequest& request, Json answer);
ApiAnswer token_required();

}  // namespace lumeofs::http
