// SPDX-License-Identifier: Apache-2.0
// Handlers: the steps of `lumeofs warmup`, and the figures of the disk cache.
#pragma once

#include "common/admin/json.h"
#include "fuse/ops/ops.h"

namespace lumeofs::fusefs {

void warmup_request(fuse_req_t req, client::HandleId handle, View message);
Json disk_cache_json(Session& session);  // null: the mount has none

}  // namespace lumeofs::fusefs
