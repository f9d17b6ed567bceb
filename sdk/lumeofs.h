// SPDX-License-Identifier: Apache-2.0
// liblumeofs: the files of a LumeoFS cluster without a mount. C99 and C++. See lumeofs(3).
//
// A call returns 0 or more, or a negative errno value; lumeofs_last_error() says it in words.
// Each NAME waits for its result. NAME_async returns 0 at once and gives the result to `done`,
// exactly once; or it returns an error, and `done` is never called. Strings are copied. Buffers and
// places for results must stay until the result has come, and are not touched afterwards.
// Connections and files are numbers that are never used again, so a stale one is only an error.
// Within liblumeofs.so.0 functions, flags and options are added, and nothing is changed.
// Thread-safe. Not for signal handlers. The child of a fork(2) must open its own connections.
#pragma once

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif
#ifdef __GNUC__
#pragma GCC visibility push(default)
#endif

typedef int64_t lumeofs_fs;    // a connection
typedef int64_t lumeofs_file;  // a file that is open on one connection

// Runs on a thread of the connection, one callback at a time. It may make any call, also one that
// waits, except lumeofs_disconnect (EDEADLK).
typedef void (*lumeofs_done)(void* arg, int64_t result);

// As struct stat. Times are nanoseconds since 1970.
struct lumeofs_attr {
    uint64_t ino;
    uint64_t size;
    uint64_t allocated;  // bytes
    int64_t atime_ns;
    int64_t mtime_ns;
    int64_t ctime_ns;
    uint32_t mode;  // type and permissions, as st_mode
    uint32_t nlink;
    uint32_t uid;
    uint32_t gid;
    uint64_t reserved[4];  // zero
};

struct lumeofs_entry {
    struct lumeofs_attr attr;  // of a symbolic link itself
    char name[256];
};

// A record of the change log. Paths are relative to the directory that was asked about, which is
// itself ".". The side of a rename that lies outside of it is "".
struct lumeofs_change {
    uint64_t cursor;  // continues after this record
    int64_t time_ns;
    uint64_t ino;
    uint64_t replaced_ino;  // that had the new name of a rename, or 0
    uint32_t kind;          // LUMEOFS_CHANGE_...; treat an unknown one as a gap
    uint32_t type;          // of `ino`, as st_mode & S_IFMT
    uint64_t reserved[4];   // zero
    char path[4096];
    char old_path[4096];  // of a rename
};

#define LUMEOFS_CHANGE_GAP 0  // changes are missing here: scan the directory
#define LUMEOFS_CHANGE_ADDED 1
#define LUMEOFS_CHANGE_REMOVED 2
#define LUMEOFS_CHANGE_RENAMED 3
#define LUMEOFS_CHANGE_WRITTEN 4
#define LUMEOFS_CHANGE_CLOSED 5
#define LUMEOFS_CHANGE_ATTRIBUTES 6
#define LUMEOFS_CHANGE_EXCHANGED 7  // a rename after which `replaced_ino` has the old name

// Flags. Each has a bit of its own, so one that is given to the wrong call is EINVAL.
#define LUMEOFS_NOFOLLOW 0x01   // stat, setattr: a symbolic link itself is meant
#define LUMEOFS_NOREPLACE 0x02  // rename: EEXIST if the new name is there
#define LUMEOFS_SET_MODE 0x04   // setattr: the fields that count
#define LUMEOFS_SET_UID 0x08
#define LUMEOFS_SET_GID 0x10
#define LUMEOFS_SET_SIZE 0x20
#define LUMEOFS_SET_ATIME 0x40
#define LUMEOFS_SET_MTIME 0x80
#define LUMEOFS_WAIT 0x100      // read_changes: if there is none, wait for up to a second
#define LUMEOFS_FROM_NOW 0x200  // read_changes: only set the cursor, to the end of the log

// --- the library

const char* lumeofs_version(void);  // the release, as "0.2.0"
// Why the last call of this thread that failed did so; in a callback, why its call did. Never null.
// The text is valid until the next call of this thread.
const char* lumeofs_last_error(void);
// The library prints nothing. `log` gets its warnings and errors from now on, for all connections;
// null ends that. It must return soon, and its own calls of the library are EDEADLK.
int64_t lumeofs_set_log(void (*log)(void* arg, const char* line), void* arg);

// --- connections

// Returns the connection. It acts as the effective user and groups that the process has now, and
// with its umask, as far as the key and the export allow.
//   source    "HOST[:PORT][,HOST...][:/PATH]", as for a mount. All paths begin at PATH.
//   key_file  null: /etc/lumeofs/client.key, else admin.key, as for a mount. "none": no key.
//   options   null, or "NAME=SECONDS,...". 0 seconds: for ever.
//               connect_timeout (30)  for this call
//               timeout (0)           for each step of a later call: then ETIMEDOUT
lumeofs_fs lumeofs_connect(const char* source, const char* key_file, const char* options);
int64_t lumeofs_connect_async(
    const char* source, const char* key_file, const char* options, lumeofs_done done, void* arg);

// Calls under way end with ECANCELED, and all callbacks come before this result. Written data is
// made durable; an error says that some may be lost. The connection is gone, whatever the result.
int64_t lumeofs_disconnect(lumeofs_fs fs);
int64_t lumeofs_disconnect_async(lumeofs_fs fs, lumeofs_done done, void* arg);

// --- names: each change is durable when its result comes

int64_t lumeofs_stat(lumeofs_fs fs, const char* path, int flags, struct lumeofs_attr* attr);
int64_t lumeofs_stat_async(lumeofs_fs fs,
                           const char* path,
                           int flags,
                           struct lumeofs_attr* attr,
                           lumeofs_done done,
                           void* arg);

// Sets the fields that `flags` name, all or none.
int64_t lumeofs_setattr(lumeofs_fs fs,
                        const char* path,
                        int flags,
                        const struct lumeofs_attr* attr);
int64_t lumeofs_setattr_async(lumeofs_fs fs,
                              const char* path,
                              int flags,
                              const struct lumeofs_attr* attr,
                              lumeofs_done done,
                              void* arg);

// Returns how many of `entries` it has filled, and moves `*cursor` behind them. Begin with a cursor
// of 0; a result of 0 is the end. "." and ".." are left out.
int64_t lumeofs_list(lumeofs_fs fs,
                     const char* path,
                     uint64_t* cursor,
                     struct lumeofs_entry* entries,
                     size_t capacity);
int64_t lumeofs_list_async(lumeofs_fs fs,
                           const char* path,
                           uint64_t* cursor,
                           struct lumeofs_entry* entries,
                           size_t capacity,
                           lumeofs_done done,
                           void* arg);

int64_t lumeofs_mkdir(lumeofs_fs fs, const char* path, uint32_t mode);
int64_t lumeofs_mkdir_async(
    lumeofs_fs fs, const char* path, uint32_t mode, lumeofs_done done, void* arg);

int64_t lumeofs_rename(lumeofs_fs fs, const char* from, const char* to, int flags);
int64_t lumeofs_rename_async(
    lumeofs_fs fs, const char* from, const char* to, int flags, lumeofs_done done, void* arg);

// A file, a symbolic link or an empty directory.
int64_t lumeofs_remove(lumeofs_fs fs, const char* path);
int64_t lumeofs_remove_async(lumeofs_fs fs, const char* path, lumeofs_done done, void* arg);

int64_t lumeofs_symlink(lumeofs_fs fs, const char* target, const char* path);
int64_t lumeofs_symlink_async(
    lumeofs_fs fs, const char* target, const char* path, lumeofs_done done, void* arg);

// Returns the length of the target, which is ended by a NUL. ERANGE if it does not fit; 4096 bytes
// always do.
int64_t lumeofs_readlink(lumeofs_fs fs, const char* path, char* target, size_t capacity);
int64_t lumeofs_readlink_async(
    lumeofs_fs fs, const char* path, char* target, size_t capacity, lumeofs_done done, void* arg);

// --- the change log

// Returns how many of `changes` it has filled with those below the directory `path`, oldest first,
// and moves `*cursor` behind them. A cursor of 0 begins with the oldest that is kept; a result of 0
// is the present end. ENODATA: the log is off. EPERM: the key does not allow root.
int64_t lumeofs_read_changes(lumeofs_fs fs,
                             const char* path,
                             int flags,
                             uint64_t* cursor,
                             struct lumeofs_change* changes,
                             size_t capacity);
int64_t lumeofs_read_changes_async(lumeofs_fs fs,
                                   const char* path,
                                   int flags,
                                   uint64_t* cursor,
                                   struct lumeofs_change* changes,
                                   size_t capacity,
                                   lumeofs_done done,
                                   void* arg);

// --- files

// Returns the file. `flags` are those of <fcntl.h>: O_RDONLY, O_WRONLY or O_RDWR, with O_CREAT,
// O_EXCL, O_TRUNC, O_APPEND, O_NOFOLLOW, O_SYNC, O_DSYNC. `mode` counts for a new file.
lumeofs_file lumeofs_open(lumeofs_fs fs, const char* path, int flags, uint32_t mode);
int64_t lumeofs_open_async(
    lumeofs_fs fs, const char* path, int flags, uint32_t mode, lumeofs_done done, void* arg);

int64_t lumeofs_fstat(lumeofs_fs fs, lumeofs_file file, struct lumeofs_attr* attr);
int64_t lumeofs_fstat_async(
    lumeofs_fs fs, lumeofs_file file, struct lumeofs_attr* attr, lumeofs_done done, void* arg);

// Returns the number of bytes: fewer than `size` only at the end of the file.
int64_t lumeofs_read(lumeofs_fs fs, lumeofs_file file, void* buffer, size_t size, uint64_t offset);
int64_t lumeofs_read_async(lumeofs_fs fs,
                           lumeofs_file file,
                           void* buffer,
                           size_t size,
                           uint64_t offset,
                           lumeofs_done done,
                           void* arg);

// Returns `size`; after an error a part may be written. Every client reads the bytes from then on,
// but they are not durable yet. With O_APPEND `offset` is ignored.
int64_t lumeofs_write(
    lumeofs_fs fs, lumeofs_file file, const void* buffer, size_t size, uint64_t offset);
int64_t lumeofs_write_async(lumeofs_fs fs,
                            lumeofs_file file,
                            const void* buffer,
                            size_t size,
                            uint64_t offset,
                            lumeofs_done done,
                            void* arg);

// Makes the writes durable whose results have come.
int64_t lumeofs_sync(lumeofs_fs fs, lumeofs_file file);
int64_t lumeofs_sync_async(lumeofs_fs fs, lumeofs_file file, lumeofs_done done, void* arg);

// Waits for the calls under way on the file, and makes all its writes durable. The file is closed,
// whatever the result.
int64_t lumeofs_close(lumeofs_fs fs, lumeofs_file file);
int64_t lumeofs_close_async(lumeofs_fs fs, lumeofs_file file, lumeofs_done done, void* arg);

#ifdef __GNUC__
#pragma GCC visibility pop
#endif
#ifdef __cplusplus
}
#endif
