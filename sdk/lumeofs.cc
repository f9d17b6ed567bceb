// SPDX-License-Identifier: Apache-2.0
// The functions of lumeofs.h. Each names its work (work.h), and how its result comes (process.h).
#include "sdk/lumeofs.h"

#include "common/base/version.h"
#include "sdk/process.h"
#include "sdk/work.h"

namespace sdk = lumeofs::sdk;
namespace work = lumeofs::sdk::work;

const char* lumeofs_version() { return lumeofs::project_version(); }
const char* lumeofs_last_error() { return sdk::last_error(); }
int64_t lumeofs_set_log(void (*log)(void* arg, const char* line), void* arg) {
    return sdk::set_log(log, arg);
}

lumeofs_fs lumeofs_connect(const char* source, const char* key_file, const char* options) {
    return sdk::wait_for(sdk::connecting(source, key_file, options));
}
int64_t lumeofs_connect_async(
    const char* source, const char* key_file, const char* options, lumeofs_done done, void* arg) {
    return sdk::call_back(sdk::connecting(source, key_file, options), done, arg);
}

int64_t lumeofs_disconnect(lumeofs_fs fs) { return sdk::wait_for(sdk::disconnecting(fs)); }
int64_t lumeofs_disconnect_async(lumeofs_fs fs, lumeofs_done done, void* arg) {
    return sdk::call_back(sdk::disconnecting(fs), done, arg);
}

int64_t lumeofs_stat(lumeofs_fs fs, const char* path, int flags, lumeofs_attr* attr) {
    return sdk::wait_for(sdk::on(fs, work::stat(path, flags, attr)));
}
int64_t lumeofs_stat_async(
    lumeofs_fs fs, const char* path, int flags, lumeofs_attr* attr, lumeofs_done done, void* arg) {
    return sdk::call_back(sdk::on(fs, work::stat(path, flags, attr)), done, arg);
}

int64_t lumeofs_setattr(lumeofs_fs fs, const char* path, int flags, const lumeofs_attr* attr) {
    return sdk::wait_for(sdk::on(fs, work::setattr(path, flags, attr)));
}
int64_t lumeofs_setattr_async(lumeofs_fs fs,
                              const char* path,
                              int flags,
                              const lumeofs_attr* attr,
                              lumeofs_done done,
                              void* arg) {
    return sdk::call_back(sdk::on(fs, work::setattr(path, flags, attr)), done, arg);
}

int64_t lumeofs_list(
    lumeofs_fs fs, const char* path, uint64_t* cursor, lumeofs_entry* entries, size_t capacity) {
    return sdk::wait_for(sdk::on(fs, work::list(path, cursor, entries, capacity)));
}
int64_t lumeofs_list_async(lumeofs_fs fs,
                           const char* path,
                           uint64_t* cursor,
                           lumeofs_entry* entries,
                           size_t capacity,
                           lumeofs_done done,
                           void* arg) {
    return sdk::call_back(sdk::on(fs, work::list(path, cursor, entries, capacity)), done, arg);
}

int64_t lumeofs_mkdir(lumeofs_fs fs, const char* path, uint32_t mode) {
    return sdk::wait_for(sdk::on(fs, work::mkdir(path, mode)));
}
int64_t lumeofs_mkdir_async(
    lumeofs_fs fs, const char* path, uint32_t mode, lumeofs_done done, void* arg) {
    return sdk::call_back(sdk::on(fs, work::mkdir(path, mode)), done, arg);
}

int64_t lumeofs_rename(lumeofs_fs fs, const char* from, const char* to, int flags) {
    return sdk::wait_for(sdk::on(fs, work::rename(from, to, flags)));
}
int64_t lumeofs_rename_async(
    lumeofs_fs fs, const char* from, const char* to, int flags, lumeofs_done done, void* arg) {
    return sdk::call_back(sdk::on(fs, work::rename(from, to, flags)), done, arg);
}

int64_t lumeofs_remove(lumeofs_fs fs, const char* path) {
    return sdk::wait_for(sdk::on(fs, work::remove(path)));
}
int64_t lumeofs_remove_async(lumeofs_fs fs, const char* path, lumeofs_done done, void* arg) {
    return sdk::call_back(sdk::on(fs, work::remove(path)), done, arg);
}

int64_t lumeofs_symlink(lumeofs_fs fs, const char* target, const char* path) {
    return sdk::wait_for(sdk::on(fs, work::symlink(target, path)));
}
int64_t lumeofs_symlink_async(
    lumeofs_fs fs, const char* target, const char* path, lumeofs_done done, void* arg) {
    return sdk::call_back(sdk::on(fs, work::symlink(target, path)), done, arg);
}

int64_t lumeofs_readlink(lumeofs_fs fs, const char* path, char* target, size_t capacity) {
    return sdk::wait_for(sdk::on(fs, work::readlink(path, target, capacity)));
}
int64_t lumeofs_readlink_async(
    lumeofs_fs fs, const char* path, char* target, size_t capacity, lumeofs_done done, void* arg) {
    return sdk::call_back(sdk::on(fs, work::readlink(path, target, capacity)), done, arg);
}

int64_t lumeofs_read_changes(lumeofs_fs fs,
                             const char* path,
                             int flags,
                             uint64_t* cursor,
                             lumeofs_change* changes,
                             size_t capacity) {
    return sdk::wait_for(sdk::on(fs, work::read_changes(path, flags, cursor, changes, capacity)));
}
int64_t lumeofs_read_changes_async(lumeofs_fs fs,
                                   const char* path,
                                   int flags,
                                   uint64_t* cursor,
                                   lumeofs_change* changes,
                                   size_t capacity,
                                   lumeofs_done done,
                                   void* arg) {
    return sdk::call_back(
        sdk::on(fs, work::read_changes(path, flags, cursor, changes, capacity)), done, arg);
}

lumeofs_file lumeofs_open(lumeofs_fs fs, const char* path, int flags, uint32_t mode) {
    return sdk::wait_for(sdk::on(fs, work::open(path, flags, mode)));
}
int64_t lumeofs_open_async(
    lumeofs_fs fs, const char* path, int flags, uint32_t mode, lumeofs_done done, void* arg) {
    return sdk::call_back(sdk::on(fs, work::open(path, flags, mode)), done, arg);
}

int64_t lumeofs_fstat(lumeofs_fs fs, lumeofs_file file, lumeofs_attr* attr) {
    return sdk::wait_for(sdk::on(fs, work::fstat(file, attr)));
}
int64_t lumeofs_fstat_async(
    lumeofs_fs fs, lumeofs_file file, lumeofs_attr* attr, lumeofs_done done, void* arg) {
    return sdk::call_back(sdk::on(fs, work::fstat(file, attr)), done, arg);
}

int64_t lumeofs_read(lumeofs_fs fs, lumeofs_file file, void* buffer, size_t size, uint64_t offset) {
    return sdk::wait_for(sdk::on(fs, work::read(file, buffer, size, offset)));
}
int64_t lumeofs_read_async(lumeofs_fs fs,
                           lumeofs_file file,
                           void* buffer,
                           size_t size,
                           uint64_t offset,
                           lumeofs_done done,
                           void* arg) {
    return sdk::call_back(sdk::on(fs, work::read(file, buffer, size, offset)), done, arg);
}

int64_t lumeofs_write(
    lumeofs_fs fs, lumeofs_file file, const void* buffer, size_t size, uint64_t offset) {
    return sdk::wait_for(sdk::on(fs, work::write(file, buffer, size, offset)));
}
int64_t lumeofs_write_async(lumeofs_fs fs,
                            lumeofs_file file,
                            const void* buffer,
                            size_t size,
                            uint64_t offset,
                            lumeofs_done done,
                            void* arg) {
    return sdk::call_back(sdk::on(fs, work::write(file, buffer, size, offset)), done, arg);
}

int64_t lumeofs_sync(lumeofs_fs fs, lumeofs_file file) {
    return sdk::wait_for(sdk::on(fs, work::sync(file)));
}
int64_t lumeofs_sync_async(lumeofs_fs fs, lumeofs_file file, lumeofs_done done, void* arg) {
    return sdk::call_back(sdk::on(fs, work::sync(file)), done, arg);
}

int64_t lumeofs_close(lumeofs_fs fs, lumeofs_file file) {
    return sdk::wait_for(sdk::on(fs, work::close(file)));
}
int64_t lumeofs_close_async(lumeofs_fs fs, lumeofs_file file, lumeofs_done done, void* arg) {
    return sdk::call_back(sdk::on(fs, work::close(file)), done, arg);
}
