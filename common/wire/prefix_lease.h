// SPDX-License-Identifier: Apache-2.0
// A prefix lease covers the bytes that a file had when it was granted, but not its attributes or
// later bytes. So a kernel keeps its pages of an open file while other mounts append to it.
//
//   F10  While a session has a prefix lease, no other session may change a byte below its end.
//
// It comes with the recall of the lease that has covered those pages, and ends when the session
// releases the file. Otherwise it is a read lease, under the number that a directory's permission
// lease would have. A writer that is granted a lease meanwhile is told the first byte that it may
// change. Pure.
#pragma once

#include "common/wire/permission_lease.h"

namespace lumeofs::wire {

constexpr InodeId prefix_lease_of(InodeId file) { return permission_lease_of(file); }

// The file of such a lease. Any other number is returned unchanged.
constexpr InodeId file_of_prefix_lease(InodeId lease) {
    return InodeId{lease.value & ~prefix_lease_of({}).value};
}

}  // namespace lumeofs::wire
