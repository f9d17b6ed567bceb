// SPDX-License-Identifier: Apache-2.0
// POSIX permission rules on inode rows, for callers whose kernel has not checked already.
//
// Without caller.check everything is allowed, unless the caller has `ids`. Root on his host can
// claim any of them, and leave `check` out. So he is allowed what the best of them is, and no more.
// That refuses nothing that an honest kernel has let a user do. Pure functions; thread-safe.
#pragma once

#include <cstdint>

#include "common/base/status.h"
#include "common/wire/messages.h"
#include "metad/namespace/tables/inode_table.h"

namespace lumeofs::metad {

bool is_privileged(const wire::CallerT& caller);
// A setgid bit for this group stays.
bool keeps_setgid(const wire::CallerT& caller, uint32_t gid);
bool in_group(const wire::CallerT& caller, uint32_t gid);
// All bits of `wanted` by the file's mode; root may all (execute a file: if anybody may).
bool may(const wire::CallerT& caller, const InodeRow& inode, uint32_t wanted);
// Is the caller the owner, or root?
bool owns(const wire::CallerT& caller, const InodeRow& inode);
// May a name of `victim` be taken out of `dir`? acces without write and search permission, perm by
// the sticky bit: only the owner of the file or of the directory.
Errc may_remove(const wire::CallerT& caller, const InodeRow& dir, const InodeRow& victim);
// Write and search permission on a directory that gets a name.
Errc may_add(const wire::CallerT& caller, const InodeRow& dir);

}  // namespace lumeofs::metad
