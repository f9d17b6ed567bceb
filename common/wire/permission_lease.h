// SPDX-License-Identifier: Apache-2.0
// A permission lease covers the mode, owner and ACLs of a directory, but not its names or times.
// It is a read lease under a number that no inode has, and is granted, recalled and returned like
// any other. Pure.
#pragma once

#include "common/base/ids.h"

namespace lumeofs::wire {

constexpr InodeId permission_lease_of(InodeId directory) {
    return InodeId{directory.value | make_id(kLastGroup + 1, 0, 0)};
}

}  // namespace lumeofs::wire
