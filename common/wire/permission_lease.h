// SPDX-License-Identifier: Apache-2.0
// A permission lease covers the mode, owner, ACLs and snapshots of a directory, but not its names
// or times. It is a read lease under a number that no inode has, and is granted, recalled and
// returned like any other.
//
// An answer about a snapshot or `.snap` may be cached as a whole, under all the permission leases
// that it lists. Inside a snapshot that is only the lease of its root, which then covers nothing
// but the snapshot's existence (N21). Pure.
#pragma once

#include "common/base/ids.h"

namespace lumeofs::wire {

constexpr InodeId permission_lease_of(InodeId directory) {
    return InodeId{directory.value | make_id(kLastGroup + 1, 0, 0)};
}

}  // namespace lumeofs::wire
