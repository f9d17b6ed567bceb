// SPDX-License-Identifier: Apache-2.0
// Reads one copy from its disk, piece by piece, and has its bad blocks mended. The answer says how
// many there were. Copies with the same `version` must have the same `digest`; a copy that was
// written to meanwhile, or keeps a bad block, has no version.
// single-thread: the chunkd loop.
#pragma once

#include "chunkd/admin/admin_service.h"

namespace lumeofs::chunkd {

void verify_copy(Here& here, const ApiRequest& request, const ApiDone& done);

}  // namespace lumeofs::chunkd
