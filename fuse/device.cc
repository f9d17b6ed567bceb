// SPDX-License-Identifier: Apache-2.0
#include "fuse/device.h"

#include <unistd.h>

#include <cerrno>
#include <cstring>

#include <sys/stat.h>
#include <sys/sysmacros.h>
#include "common/base/log.h"

namespace lumeofs::fusefs {
namespace {

constexpr uint32_t kMapsDirect = 1u
                                 << 4;  // FUSE_DIRECT_IO_ALLOW_MMAP in flags2; not in older headers
constexpr uint32_t kExpiresNames = 1u << 3;  // FUSE_HAS_EXPIRE_ONLY, likewise
constexpr uint32_t kTmpfile = 51, kStatx = 52;

template <typename T>
const T* arguments_of(const fuse_in_header& request, size_t size) {
    return size < sizeof request + sizeof(T) ? nullptr : reinterpret_cast<const T*>(&request + 1);
}

statx_timestamp to_timestamp(FileTime time) { return {time.seconds(), time.nanoseconds(), 0}; }

}  // namespace

RawFacts read_raw(fuse_in_header& request, size_t size) {
    RawFacts facts;
    facts.statx = request.opcode == kStatx;
    if (request.opcode == kTmpfile) request.opcode = FUSE_CREATE;  // its flags say the rest
    if (facts.statx) request.opcode = FUSE_GETATTR;
    const auto* set = arguments_of<fuse_setattr_in>(request, size);
    if (request.opcode == FUSE_SETATTR && set)
        facts.clear_suid = (set->valid & FATTR_KILL_SUIDGID) != 0;
    const auto* lock = arguments_of<fuse_lk_in>(request, size);
    if ((request.opcode == FUSE_SETLK || request.opcode == FUSE_SETLKW) && lock)
        facts.lock_pid = static_cast<int32_t>(lock->lk.pid);
    return facts;
}

// fuse_statx_out: 32 bytes that say for how long it holds; then as statx(2).
Bytes statx_reply(const client::Attr& attr) {
    struct statx out = {};
    out.stx_mask = STATX_BASIC_STATS | STATX_BTIME;
    out.stx_blksize = kBlockSize;
    out.stx_nlink = attr.nlink;
    out.stx_uid = attr.uid;
    out.stx_gid = attr.gid;
    out.stx_mode = static_cast<uint16_t>(attr.mode);
    out.stx_ino = attr.ino.value;
    out.stx_size = attr.size;
    out.stx_blocks = (attr.allocated + 511) / 512;
    out.stx_atime = to_timestamp(attr.atime);
    out.stx_btime = to_timestamp(FileTime::of(attr.btime_ns));
    out.stx_ctime = to_timestamp(FileTime::of(attr.ctime_ns));
    out.stx_mtime = to_timestamp(attr.mtime);
    out.stx_rdev_major = major(attr.rdev);
    out.stx_rdev_minor = minor(attr.rdev);
    Bytes reply(32 + sizeof out);
    put_le(&reply[0], static_cast<uint64_t>(attr.attr_time / kSecond));
    put_le(&reply[8], static_cast<uint32_t>(attr.attr_time % kSecond));
    std::memcpy(&reply[32], &out, sizeof out);
    return reply;
}

void InitFlags::offered(const fuse_in_header& request, size_t size) {
    if (size < sizeof request + sizeof(fuse_init_in)) return;
    const auto* init = reinterpret_cast<const fuse_init_in*>(&request + 1);
    const uint32_t more = (init->flags & FUSE_INIT_EXT) != 0 ? init->flags2 : 0;
    maps_direct_ = (more & kMapsDirect) != 0;
    expires_names_ = (more & kExpiresNames) != 0;
}

void InitFlags::add_to(fuse_init_out* reply, size_t size) const {
    if (size < offsetof(fuse_init_out, flags2) + sizeof reply->flags2) return;
    reply->flags |= FUSE_HANDLE_KILLPRIV_V2;
    if (!maps_direct_) return;
    reply->flags |= FUSE_INIT_EXT;
    reply->flags2 |= kMapsDirect;
}

// FUSE has no notification for a size. A STORE raises it before it copies; this one has no byte to
// copy, so it ends with EFAULT and changes no page.
void raise_size(int fd, uint64_t node, uint64_t size) {
    fuse_notify_store_out store = {node, size - 1, 1, 0};
    fuse_out_header header = {sizeof header + sizeof store + 1, FUSE_NOTIFY_STORE, 0};
    const iovec parts[] = {{&header, sizeof header}, {&store, sizeof store}, {nullptr, 1}};
    if (writev(fd, parts, std::size(parts)) < 0 && errno != EFAULT)
        LFS_LOG(debug, "the kernel takes no size of node {}: {}", node, std::strerror(errno));
}

bool expire_name(int fd, uint64_t directory, const std::string& name) {
    constexpr uint32_t kExpireOnly = 1;
    fuse_notify_inval_entry_out entry = {
        directory, static_cast<uint32_t>(name.size()), kExpireOnly};
    const auto bytes =
        static_cast<uint32_t>(sizeof(fuse_out_header) + sizeof entry + name.size() + 1);
    fuse_out_header header = {bytes, FUSE_NOTIFY_INVAL_ENTRY, 0};
    const iovec parts[] = {{&header, sizeof header},
                           {&entry, sizeof entry},
                           {const_cast<char*>(name.c_str()), name.size() + 1}};
    return writev(fd, parts, std::size(parts)) >= 0 || errno == ENOENT;  // it has no such name
}

ssize_t send_reply(int fd, const iovec* parts, int count) {
    const ssize_t written = writev(fd, parts, count);
    if (written >= 0 || errno == ENOENT || errno == ENODEV) return written;
    const int refusal = errno;
    fuse_out_header answer;
    std::memcpy(&answer, parts[0].iov_base, sizeof answer);
    LFS_LOG(error,
            "the kernel takes no reply of {} bytes in {} parts: {}",
            answer.len,
            count,
            std::strerror(refusal));
    if (answer.unique != 0) {  // 0: a notification, for which nobody waits
        answer.len = sizeof answer;
        answer.error = -EIO;
        if (write(fd, &answer, sizeof answer) < 0) LFS_LOG(error, "nor that it fails");
    }
    errno = refusal;
    return -1;
}

}  // namespace lumeofs::fusefs
