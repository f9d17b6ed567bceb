// SPDX-License-Identifier: Apache-2.0
// The work of each call of lumeofs.h, once for both of its forms (names.cc, files.cc,
// changes.cc).
//
// A function here runs on the program's thread. It checks and copies the arguments, and returns
// what the loop is to do with them. Pure.
#pragma once

#include "sdk/call.h"
#include "sdk/lumeofs.h"

namespace lumeofs::sdk::work {

Result<Work> stat(const char* path, int flags, lumeofs_attr* attr);
Result<Work> setattr(const char* path, int flags, const lumeofs_attr* attr);
Result<Work> list(const char* path, uint64_t* cursor, lumeofs_entry* entries, size_t capacity);
Result<Work> mkdir(const char* path, uint32_t mode);
Result<Work> rename(const char* from, const char* to, int flags);
Result<Work> remove(const char* path);
Result<Work> symlink(const char* target, const char* path);
Result<Work> readlink(const char* path, char* target, size_t capacity);

Result<Work> open(const char* path, int flags, uint32_t mode);
Result<Work> fstat(lumeofs_file file, lumeofs_attr* attr);
Result<Work> read(lumeofs_file file, void* buffer, size_t size, uint64_t offset);
Result<Work> write(lumeofs_file file, const void* buffer, size_t size, uint64_t offset);
Result<Work> sync(lumeofs_file file);
Result<Work> close(lumeofs_file file);

Result<Work> read_changes(
    const char* path, int flags, uint64_t* cursor, lumeofs_change* changes, size_t capacity);

// --- for all files

lumeofs_attr shown(const client::Attr& attr);
Status check_flags(int flags, int known);
Status check_given(const void* pointer, const char* name);

}  // namespace lumeofs::sdk::work
