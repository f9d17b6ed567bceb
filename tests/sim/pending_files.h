// SPDX-License-Identifier: Apache-2.0
// Opens for programs that go on using a file whose writer was lost before its first commit.
//
// Such a file has InodeFlags::kDataPending, and its open fails with EIO. These functions then touch
// it, as a user would, and open it again. They return an EIO of a file without the mark.
// single-thread: the simulation.
#pragma once

#include <string>

#include "tests/support/world/cluster.h"

namespace lumeofs::sim {

inline bool is_pending(const client::Attr& attr) {
    return (attr.flags & InodeFlags::kDataPending) != 0;
}

void open_or_touch(Cluster& cluster,
                   size_t client,
                   InodeId ino,
                   uint32_t flags,
                   const client::Done<client::Opened>& done);
// With O_CREAT and mode 0644.
void create_or_touch(Cluster& cluster,
                     size_t client,
                     const client::Location& name,
                     uint32_t flags,
                     const client::Done<client::Opened>& done,
                     const client::Caller& caller = {});

}  // namespace lumeofs::sim
