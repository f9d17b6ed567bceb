// SPDX-License-Identifier: Apache-2.0
#include "fuse/kernel/convert.h"

#include "common/base/inode_flags.h"

namespace lumeofs::fusefs {
namespace {

timespec to_timespec(FileTime time) {
    return {static_cast<time_t>(time.seconds()), static_cast<long>(time.nanoseconds())};
}
FileTime to_file_time(const timespec& time) {
    return FileTime::of(time.tv_sec, static_cast<uint32_t>(time.tv_nsec));
}

}  // namespace

struct stat to_stat(const client::Attr& attr) {
    struct stat out = {};
    out.st_ino = attr.ino.value;
    out.st_mode = attr.mode;
    out.st_nlink = attr.nlink;
    out.st_uid = attr.uid;
    out.st_gid = attr.gid;
    out.st_rdev = attr.rdev;
    // tar does not open an empty file, and `cp -u` does not replace a newer one, so neither would
    // notice that the data is lost.
    const bool lacks_data = (attr.flags & InodeFlags::kDataPending) != 0;
    out.st_size = static_cast<off_t>(lacks_data && attr.size == 0 ? 1 : attr.size);
    out.st_blksize = 4096;
    out.st_blocks = static_cast<blkcnt_t>((attr.allocated + 511) / 512);
    out.st_atim = to_timespec(attr.atime);
    out.st_mtim = lacks_data ? timespec{} : to_timespec(attr.mtime);
    out.st_ctim = to_timespec(FileTime::of(attr.ctime_ns));
    return out;
}

double to_seconds(Nanos time) { return static_cast<double>(time) / static_cast<double>(kSecond); }

fuse_entry_param to_entry(const client::Attr& attr) {
    fuse_entry_param entry = {};
    entry.ino = attr.ino.value;
    entry.attr = to_stat(attr);
    entry.attr_timeout = to_seconds(attr.attr_time);
    entry.entry_timeout = to_seconds(attr.name_time);
    return entry;
}

client::SetAttrs to_set_attrs(const struct stat& attr, int to_set) {
    client::SetAttrs out;
    if (to_set & FUSE_SET_ATTR_MODE) out.mode = attr.st_mode & 07777;
    if (to_set & FUSE_SET_ATTR_UID) out.uid = attr.st_uid;
    if (to_set & FUSE_SET_ATTR_GID) out.gid = attr.st_gid;
    if (to_set & FUSE_SET_ATTR_SIZE) out.size = static_cast<uint64_t>(attr.st_size);
    if (to_set & FUSE_SET_ATTR_ATIME_NOW) {
        out.atime_now = true;
    } else if (to_set & FUSE_SET_ATTR_ATIME) {
        out.atime = to_file_time(attr.st_atim);
    }
    if (to_set & FUSE_SET_ATTR_MTIME_NOW) {
        out.mtime_now = true;
    } else if (to_set & FUSE_SET_ATTR_MTIME) {
        out.mtime = to_file_time(attr.st_mtim);
    }
    return out;
}

}  // namespace lumeofs::fusefs
