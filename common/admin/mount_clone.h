// SPDX-License-Identifier: Apache-2.0
// The ioctl that prepares an open file of a mount for a user's `lumeofs clone`. It grants nothing:
// the clone itself is a copy_file_range(2), whose descriptors the kernel has checked.
//
// On a descriptor that is only for reading, it fails with ENODATA if the file has lost data.
// On one for writing, it makes each copy_file_range into it end at the first byte that cannot be
// shared, so the caller knows how much was shared and can keep the holes of the rest.
// The two sides may be of different releases.
#pragma once

#include <sys/ioctl.h>

namespace lumeofs {

inline constexpr unsigned kPrepareCloneCommand = _IO('L', 0xc3);

}  // namespace lumeofs
