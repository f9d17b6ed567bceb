// SPDX-License-Identifier: Apache-2.0
// Handler: the mount's end of common/admin/mount_clone.h.
#pragma once

#include "common/admin/mount_clone.h"
#include "fuse/ops/ops.h"

namespace lumeofs::fusefs {

void prepare_clone(fuse_req_t req, client::HandleId handle);

}  // namespace lumeofs::fusefs
