// SPDX-License-Identifier: Apache-2.0
#include "fuse/kernel/open_reply.h"

#include <fcntl.h>

#include <cmath>

namespace lumeofs::fusefs {
namespace {

constexpr uint32_t kParallelDirectWrites = 1u << 6;  // not in older headers

}  // namespace

fuse_entry_out to_entry_out(const fuse_entry_param& entry) {
    const auto fraction_ns = [](double seconds) {
        return static_cast<uint32_t>((seconds - std::floor(seconds)) * double{kSecond});
    };
    fuse_entry_out out = {};
    out.nodeid = entry.ino;
    out.generation = entry.generation;
    out.entry_valid = static_cast<uint64_t>(std::fmax(entry.entry_timeout, 0));
    out.entry_valid_nsec = fraction_ns(std::fmax(entry.entry_timeout, 0));
    out.attr_valid = static_cast<uint64_t>(std::fmax(entry.attr_timeout, 0));
    out.attr_valid_nsec = fraction_ns(std::fmax(entry.attr_timeout, 0));
    const struct stat& attr = entry.attr;
    out.attr.ino = attr.st_ino;
    out.attr.size = static_cast<uint64_t>(attr.st_size);
    out.attr.blocks = static_cast<uint64_t>(attr.st_blocks);
    out.attr.atime = static_cast<uint64_t>(attr.st_atim.tv_sec);
    out.attr.mtime = static_cast<uint64_t>(attr.st_mtim.tv_sec);
    out.attr.ctime = static_cast<uint64_t>(attr.st_ctim.tv_sec);
    out.attr.atimensec = static_cast<uint32_t>(attr.st_atim.tv_nsec);
    out.attr.mtimensec = static_cast<uint32_t>(attr.st_mtim.tv_nsec);
    out.attr.ctimensec = static_cast<uint32_t>(attr.st_ctim.tv_nsec);
    out.attr.mode = attr.st_mode;
    out.attr.nlink = static_cast<uint32_t>(attr.st_nlink);
    out.attr.uid = attr.st_uid;
    out.attr.gid = attr.st_gid;
    out.attr.blksize = static_cast<uint32_t>(attr.st_blksize);
    return out;
}

fuse_open_out to_open_out(const fuse_file_info& info) {
    fuse_open_out out = {};
    out.fh = info.fh;
    if (info.direct_io != 0) out.open_flags |= FOPEN_DIRECT_IO;
    if (info.keep_cache != 0) out.open_flags |= FOPEN_KEEP_CACHE;
    if (info.noflush != 0) out.open_flags |= FOPEN_NOFLUSH;
    if (info.direct_io != 0 && (info.flags & O_DIRECT) != 0)
        out.open_flags |= kParallelDirectWrites;
    return out;
}

int reply_open(fuse_req_t request, const fuse_file_info& info) {
    const fuse_open_out out = to_open_out(info);
    return fuse_reply_buf(request, reinterpret_cast<const char*>(&out), sizeof out);
}

int reply_create(fuse_req_t request, const fuse_entry_param& entry, const fuse_file_info& info) {
    const struct {
        fuse_entry_out entry;
        fuse_open_out open;
    } out = {to_entry_out(entry), to_open_out(info)};
    return fuse_reply_buf(request, reinterpret_cast<const char*>(&out), sizeof out);
}

}  // namespace lumeofs::fusefs
