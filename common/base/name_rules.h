// SPDX-License-Identifier: Apache-2.0
// The attributes of inodes after a change of names. Apply uses these rules for its rows, and a
// client for what it answers from memory: so both come to the same attributes (N4).
// A Node is either's type of them. Pure.
#pragma once

#include <sys/stat.h>

#include "common/base/file_time.h"
#include "common/base/ids.h"
#include "common/base/inode_flags.h"
#include "common/base/limits.h"

namespace lumeofs {

template <typename Node>
void touch(Node& node, Nanos now) {
    node.ctime_ns = now;
    ++node.version;
}

// Its entries have changed.
template <typename Node>
void touch_dir(Node& dir, Nanos now) {
    dir.mtime = FileTime::of(now);
    touch(dir, now);
}

template <typename Node>
void take_name_from(Node& node, Nanos now) {
    node.nlink = S_ISDIR(node.mode) ? 0 : node.nlink - 1;
    touch(node, now);
}

struct Birth {
    InodeId ino;
    uint32_t mode = 0;  // the umask, or a default ACL, is still to be applied
    uint32_t rdev = 0;
    uint32_t uid = 0;
    uint32_t gid = 0;
    uint64_t target_bytes = 0;  // of a symbolic link
};

template <typename Node>
Node born_in(const Node& parent, const Birth& birth, Nanos now) {
    const bool directory = S_ISDIR(birth.mode);
    Node node;
    node.ino = birth.ino;
    node.mode = birth.mode & (S_IFMT | 07777);
    node.nlink = directory ? 2 : 1;
    node.uid = birth.uid;
    node.gid = birth.gid;
    if ((parent.mode & S_ISGID) != 0) {
        // BSD semantics below a setgid directory: its group is inherited, by directories for ever.
        node.gid = parent.gid;
        if (directory) node.mode |= S_ISGID;
    }
    if (S_ISCHR(birth.mode) || S_ISBLK(birth.mode)) node.rdev = birth.rdev;
    if (S_ISLNK(birth.mode)) {
        node.mode = S_IFLNK | 0777;
        node.size = birth.target_bytes;
    }
    node.atime = node.mtime = FileTime::of(now);
    node.ctime_ns = node.btime_ns = now;
    node.version = 1;
    if (directory || S_ISREG(birth.mode)) node.flags = parent.flags & InodeFlags::kInherited;
    return node;
}

}  // namespace lumeofs
