// SPDX-License-Identifier: Apache-2.0
// The identity of a caller as an id-mapped mount translates it.
//
// The kernel translates it only for requests that create a file. For an ioctl, the caller names its
// descriptor instead, and statmount(2) gives the mapping of that descriptor's mount. A false claim
// gains nothing: the descriptor must be of the same directory, so the caller could use it instead.
// Call it on a side thread. Thread-safe.
#pragma once

#include "common/base/result.h"
#include "fuse/callers/process_facts.h"

namespace lumeofs::fusefs {

struct CallerDirectory {
    pid_t thread = 0;
    uint64_t descriptor = 0;
    dev_t device = 0;  // that it must have, like `inode`
    uint64_t inode = 0;
};

// Groups without a mapping are dropped. Errc::acces: the user has no mapping, or it is unknown.
Status map_through_mount(const CallerDirectory& directory, ProcessFacts* user);

}  // namespace lumeofs::fusefs
