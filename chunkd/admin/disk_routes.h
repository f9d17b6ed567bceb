// SPDX-License-Identifier: Apache-2.0
// The routes of `lumeofs disk`. Each answers with the disks of this chunkd and the progress of the
// moves between them. single-thread: the chunkd loop.
#pragma once

#include "chunkd/admin/admin_service.h"

namespace lumeofs::chunkd {

// As tested when the disk was opened; null if that is not known.
Json disk_encryption(const Here& here, const store::DiskInfo& disk);

using DiskRoute = void(Here&, const ApiRequest&, const ApiDone&);
DiskRoute list_disks, probe_disks, add_disk, replace_disk, remove_disk, drain_disk, balance_disks,
    set_disk_class;

}  // namespace lumeofs::chunkd
