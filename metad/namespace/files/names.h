// SPDX-License-Identifier: Apache-2.0
// Shared by operations on names: checks of a name, the parent, and taking a name from an inode.
// single-thread: the metad loop.
#pragma once

#include <optional>
#include <string_view>

#include "common/base/name_rules.h"
#include "common/base/status.h"
#include "metad/namespace/ops/op.h"

namespace lumeofs::metad {

// noent (empty), nametoolong, inval (a slash or a zero byte in it).
Errc check_name(std::string_view name);
// The same for a name that is to be made, removed or renamed: "." and ".." give `dots`.
Errc check_new_name(std::string_view name, Errc dots);

// The directory `ino` in *row; noent, or notdir if it is something else.
Errc load_dir(const Moment& at, InodeId ino, InodeRow* row);
// The regular file `ino` in *row; noent, isdir, or inval for other types.
Errc load_regular(const Moment& at, InodeId ino, InodeRow* row);

// A caller who may write a file could as well truncate it first. A directory must stay in the trash
// with the names that were in it.
bool may_bypass_trash(const OpContext& ctx, const InodeRow& victim);

bool listed(const std::vector<uint64_t>& list, InodeId ino);
// The leader looked at this victim when it proposed (ApplyMutation.recalled); if not: start over.
bool foreseen(const OpContext& ctx, InodeId victim);

// A change that was made under a lease and has shown this ctime since.
void touch_since(InodeRow& row, int64_t ctime_ns, Nanos now_ns);

// One name less; its dentry is gone already, and its directory had this mtime before. The name goes
// into the trash, if the directory has one. An inode without names is kept as an orphan if the
// command says that it is open, else it is freed. Directories lose all. Returns the row as it is
// afterwards.
InodeRow drop_name(OpContext& ctx, InodeRow row, const DentryRow& name, FileTime dir_mtime);
// One more name, or the first one again. It must be free. Saves both rows.
void add_name(OpContext& ctx, InodeRow& row, InodeRow& dir, const std::string& name);
// The part of add_name() that changes and saves the inode.
void count_name(OpContext& ctx, InodeRow& row, InodeId dir);
// After a name has gone. The inode stays charged where it was while it has a name there; else
// to `otherwise`, or to any directory that has one [75 a charge without a name].
void follow_names(Tables& t, InodeRow& row, InodeId otherwise = {});
// Errc::notempty if the directory has names or snapshots.
Errc check_empty(Tables& t, const InodeRow& dir);

uint32_t dentry_type(const InodeRow& row);

}  // namespace lumeofs::metad
