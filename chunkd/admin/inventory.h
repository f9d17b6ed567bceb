// SPDX-License-Identifier: Apache-2.0
// The routes with which the leader locates chunks after a restore (metad/jobs/restore).
// A stored replica or shard is addressed as DISK:TRASH:CHUNK. single-thread: the chunkd loop.
#pragma once

#include "chunkd/admin/admin_service.h"

namespace lumeofs::chunkd {

// One page of all that is stored for a volume, including the trash; with `at`, details of those.
void list_inventory(Here& here, const ApiRequest& request, const ApiDone& done);
void undelete_copies(Here& here, const ApiRequest& request, const ApiDone& done);

Json write_name_json(const WriteName& name);

}  // namespace lumeofs::chunkd
