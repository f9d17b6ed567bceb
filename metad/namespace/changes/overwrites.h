// SPDX-License-Identifier: Apache-2.0
// Overwrites reach the chunkds before their commit, which may never come. The change log records
// them all the same (C6, Feature::uncommitted_writes).
//
// A session is an *overwriter* of a file from its announcement (A5) until the commit that returns
// its lease. If the session lapses or ends, or the lease ends in another way, the file is recorded
// as written. Its inode does not change: the announcement has raised its versions already, and a
// returning writer would take a further step for another client's change.
// single-thread: the metad loop.
#pragma once

#include <cstdint>
#include <span>

#include "metad/namespace/tables/tables.h"

namespace lumeofs::metad {

void add_overwriter(Tables& t, InodeId ino, SessionId session);
void remove_overwriter(Tables& t, InodeId ino, SessionId session);

// The session has lapsed. It stays an overwriter, because it may return and keep its leases.
void interrupt_overwrites(Tables& t, SessionId session);
// The session has ended.
void end_overwrites(Tables& t, SessionId session);
// Nobody has a write lease of these files. Those beyond a command's budget stay as they are.
void end_overwrites(Tables& t, std::span<const uint64_t> inodes);

}  // namespace lumeofs::metad
