// SPDX-License-Identifier: Apache-2.0
#include "fuse/kernel/device.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <string_view>

#include <sys/stat.h>
#include <sys/sysmacros.h>
#include "common/admin/figures.h"
#include "common/admin/mount_control.h"
#include "common/admin/mount_upgrade.h"
#include "common/base/log.h"
#include "fuse/kernel/convert.h"
#include "fuse/kernel/resident.h"

namespace lumeofs::fusefs {
namespace {

constexpr uint32_t kMapsDirect = 1u
                                 << 4;  // FUSE_DIRECT_IO_ALLOW_MMAP in flags2; not in older headers
constexpr uint32_t kExpiresNames = 1u << 3;  // FUSE_HAS_EXPIRE_ONLY, likewise
constexpr uint32_t kResends = 1u << 7;       // FUSE_HAS_RESEND
constexpr uint32_t kAllowsIdmap = 1u << 8;   // FUSE_ALLOW_IDMAP
constexpr uint32_t kSendsSyncfs = 1u << 12;  // FUSE_HAS_SYNCFS
constexpr uint32_t kMinorOfSyncfs = 47;      // the protocol that defines that bit
constexpr uint32_t kTmpfile = 51, kStatx = 52;
// libfuse divides max_write by the page size, but each segment of a writev(2) takes a page too.
constexpr uint16_t kPagesPerRequest = 256;
constexpr int32_t kNotifyResend = 7;
constexpr uint64_t kIsResent = uint64_t{1} << 63;  // FUSE_UNIQUE_RESEND

template <typename T>
const T* arguments_of(const fuse_in_header& request, size_t size) {
    return size < sizeof request + sizeof(T) ? nullptr : reinterpret_cast<const T*>(&request + 1);
}

statx_timestamp to_timestamp(FileTime time) { return {time.seconds(), time.nanoseconds(), 0}; }

RawFacts::Effect effect_of(const fuse_in_header& request, size_t size) {
    using Effect = RawFacts::Effect;
    const auto* open = arguments_of<fuse_open_in>(request, size);
    switch (request.opcode) {
        case FUSE_OPEN:
            return open && (open->flags & O_TRUNC) != 0 ? Effect::changes : Effect::none;
        case FUSE_WRITE:
        case FUSE_CREATE:
        case FUSE_MKNOD:
        case FUSE_MKDIR:
        case FUSE_SYMLINK:
        case FUSE_LINK:
        case FUSE_UNLINK:
        case FUSE_RMDIR:
        case FUSE_RENAME:
        case FUSE_RENAME2:
        case FUSE_SETATTR:
        case FUSE_SETXATTR:
        case FUSE_REMOVEXATTR:
        case FUSE_FALLOCATE:
        case FUSE_COPY_FILE_RANGE:
        case FUSE_IOCTL: return Effect::changes;
        case FUSE_FLUSH: return Effect::flushes;
        case FUSE_FSYNC:
        case FUSE_FSYNCDIR: return Effect::syncs;
        case FUSE_SETLK:
        case FUSE_SETLKW: return Effect::locks;
        default: return Effect::none;
    }
}

uint64_t other_node_of(const fuse_in_header& request, size_t size) {
    const auto* copy = arguments_of<fuse_copy_file_range_in>(request, size);
    if (request.opcode == FUSE_COPY_FILE_RANGE && copy) return copy->nodeid_out;
    const auto* first = arguments_of<uint64_t>(request, size);
    const bool has_two = request.opcode == FUSE_RENAME || request.opcode == FUSE_RENAME2 ||
                         request.opcode == FUSE_LINK;
    return has_two && first ? *first : 0;
}

std::optional<bool> fsetid_of(const fuse_in_header& request, size_t size) {
    const auto* write = arguments_of<fuse_write_in>(request, size);
    if (request.opcode == FUSE_WRITE && write)
        return (write->write_flags & FUSE_WRITE_KILL_SUIDGID) == 0;
    const auto* open = arguments_of<fuse_open_in>(request, size);
    if (request.opcode == FUSE_OPEN && open)
        return (open->open_flags & FUSE_OPEN_KILL_SUIDGID) == 0;
    return std::nullopt;
}

// Returns whether the file keeps its setgid bit.
bool shorten_setxattr(fuse_in_header& request, size_t size) {
    auto* const arguments = reinterpret_cast<uint8_t*>(&request + 1);
    const uint32_t flags = reinterpret_cast<const fuse_setxattr_in*>(arguments)->setxattr_flags;
    std::memmove(arguments + FUSE_COMPAT_SETXATTR_IN_SIZE,
                 arguments + sizeof(fuse_setxattr_in),
                 size - sizeof request - sizeof(fuse_setxattr_in));
    request.len -= uint32_t{sizeof(fuse_setxattr_in) - FUSE_COMPAT_SETXATTR_IN_SIZE};
    return (flags & FUSE_SETXATTR_ACL_KILL_SGID) == 0;
}

std::string_view attribute_name_of(const fuse_in_header& request, size_t size) {
    const auto* get = arguments_of<fuse_getxattr_in>(request, size);
    if (request.opcode != FUSE_GETXATTR || get == nullptr) return {};
    return {reinterpret_cast<const char*>(get + 1), size - sizeof request - sizeof *get};
}

bool opens_for_writing(const fuse_in_header& request, size_t size) {
    const auto* open = arguments_of<fuse_open_in>(request, size);
    return request.opcode == FUSE_OPEN && open && (open->flags & O_ACCMODE) != O_RDONLY;
}

}  // namespace

RawFacts read_raw(fuse_in_header& request, size_t size, const InitFlags& flags) {
    RawFacts facts;
    facts.statx = request.opcode == kStatx;
    if (request.opcode == kTmpfile && arguments_of<fuse_create_in>(request, size)) {
        request.opcode = FUSE_CREATE;
        // Callers inside the kernel, such as overlayfs, do not set it.
        reinterpret_cast<fuse_create_in*>(&request + 1)->flags |= O_TMPFILE;
    }
    if (facts.statx) request.opcode = FUSE_GETATTR;
    facts.syncfs = request.opcode == FUSE_SYNCFS;
    if (facts.syncfs) request.opcode = FUSE_STATFS;
    const auto* set = arguments_of<fuse_setattr_in>(request, size);
    if (request.opcode == FUSE_SETATTR && set)
        facts.clear_suid = (set->valid & FATTR_KILL_SUIDGID) != 0;
    const auto* lock = arguments_of<fuse_lk_in>(request, size);
    if ((request.opcode == FUSE_SETLK || request.opcode == FUSE_SETLKW) && lock)
        facts.lock_pid = static_cast<int32_t>(lock->lk.pid);
    facts.effect = effect_of(request, size);
    // After EINTR the caller tries again, and so reaches a GETATTR. At a LOOKUP's EIO the kernel
    // would drop the name, and with it the mounts below it.
    if (request.opcode == FUSE_GETATTR) facts.if_abandoned = Errc::io;
    facts.node = request.nodeid;
    facts.other_node = other_node_of(request, size);
    facts.waits_for_lock = request.opcode == FUSE_SETLKW && lock && lock->lk.type != F_UNLCK;
    facts.is_repeatable = request.opcode == FUSE_READ || request.opcode == FUSE_SETLKW;
    const std::string_view name = attribute_name_of(request, size);
    const bool changes =
        facts.effect == RawFacts::Effect::changes || name.starts_with(kUpgradeByAdministrator) ||
        name.starts_with(kUpgradeByOwner) || name.starts_with(kAcceptLossAttribute);
    // A page is the file's content, not a call: the kernel may write it back any number of times.
    const auto* write = arguments_of<fuse_write_in>(request, size);
    facts.is_page =
        request.opcode == FUSE_WRITE && write && (write->write_flags & FUSE_WRITE_CACHE) != 0;
    if (request.opcode == FUSE_WRITE && write && !facts.is_page) facts.written_handle = write->fh;
    const auto* copy = arguments_of<fuse_copy_file_range_in>(request, size);
    if (request.opcode == FUSE_COPY_FILE_RANGE && copy) facts.written_handle = copy->fh_out;
    facts.runs_once = changes && !facts.is_page;
    const auto* ioctl = arguments_of<fuse_ioctl_in>(request, size);
    const bool controls = request.opcode == FUSE_GETXATTR ||
                          (request.opcode == FUSE_IOCTL && ioctl && ioctl->cmd == kControlCommand);
    if (facts.runs_once && !controls) facts.id = request.unique & ~kIsResent;
    facts.is_resent = (request.unique & kIsResent) != 0;
    facts.depends_on_user = (changes && request.opcode != FUSE_WRITE) ||
                            request.opcode == FUSE_LISTXATTR || name.starts_with("system.lumeofs.");
    facts.leaves_changes = (facts.effect == RawFacts::Effect::changes && !facts.is_page) ||
                           opens_for_writing(request, size);
    facts.opens = request.opcode == FUSE_OPEN;
    // The author of a write is the file's opener.
    facts.has_author = (changes && request.opcode != FUSE_WRITE) ||
                       opens_for_writing(request, size) || request.opcode == FUSE_FSYNCDIR ||
                       name.starts_with(kSyncAttribute);
    if (flags.tells_fsetid()) facts.has_fsetid = fsetid_of(request, size);
    if (request.opcode == FUSE_SETXATTR && flags.extends_setxattr() &&
        arguments_of<fuse_setxattr_in>(request, size) != nullptr)
        facts.keeps_setgid = shorten_setxattr(request, size);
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
    const struct stat shown = to_stat(attr);
    out.stx_size = static_cast<uint64_t>(shown.st_size);
    out.stx_blocks = (attr.allocated + 511) / 512;
    out.stx_atime = to_timestamp(attr.atime);
    out.stx_btime = to_timestamp(FileTime::of(attr.btime_ns));
    out.stx_ctime = to_timestamp(FileTime::of(attr.ctime_ns));
    out.stx_mtime.tv_sec = shown.st_mtim.tv_sec;
    out.stx_mtime.tv_nsec = static_cast<uint32_t>(shown.st_mtim.tv_nsec);
    out.stx_rdev_major = major(attr.rdev);
    out.stx_rdev_minor = minor(attr.rdev);
    Bytes reply(32 + sizeof out);
    put_le(&reply[0], static_cast<uint64_t>(attr.attr_time / kSecond));
    put_le(&reply[8], static_cast<uint32_t>(attr.attr_time % kSecond));
    std::memcpy(&reply[32], &out, sizeof out);
    return reply;
}

void InitFlags::offered(const fuse_in_header& request, size_t size) {
    if (size < sizeof request) return;
    fuse_init_in init = {};  // before Linux 5.17 it ends with `flags`
    std::memcpy(&init, &request + 1, std::min(size - sizeof request, sizeof init));
    const uint32_t more = (init.flags & FUSE_INIT_EXT) != 0 ? init.flags2 : 0;
    maps_direct_ = (more & kMapsDirect) != 0;
    expires_names_ = (more & kExpiresNames) != 0;
    resends_ = (more & kResends) != 0;
    maps_ids_ = (more & kAllowsIdmap) != 0;
    sends_syncfs_ = (more & kSendsSyncfs) != 0 && init.minor >= kMinorOfSyncfs;
    skips_flush_ = init.minor >= 35;
    tells_fsetid_ = (init.flags & FUSE_HANDLE_KILLPRIV_V2) != 0;
    extends_setxattr_ = (init.flags & FUSE_SETXATTR_EXT) != 0;
}

void InitFlags::add_to(fuse_init_out* reply, size_t size, bool idmap, bool syncfs) {
    if (size >= offsetof(fuse_init_out, flags2) + sizeof reply->flags2) {
        reply->flags |= FUSE_HANDLE_KILLPRIV_V2;
        if ((reply->flags & FUSE_MAX_PAGES) != 0) reply->max_pages = kPagesPerRequest;
        if (extends_setxattr_) reply->flags |= FUSE_SETXATTR_EXT;
        if (maps_direct_) reply->flags2 |= kMapsDirect;
        if (maps_ids_ && idmap) reply->flags2 |= kAllowsIdmap;
        if (sends_syncfs_ && syncfs) reply->flags2 |= kSendsSyncfs;
        if (reply->flags2 != 0) reply->flags |= FUSE_INIT_EXT;
    }
    agreed({reinterpret_cast<const uint8_t*>(reply), size});
}

void InitFlags::agreed(View reply) {
    fuse_init_out out = {};
    std::memcpy(&out, reply.data(), std::min(reply.size(), sizeof out));
    max_pages_ = out.max_pages;
    maps_direct_ &= (out.flags2 & kMapsDirect) != 0;
    maps_ids_ &= (out.flags2 & kAllowsIdmap) != 0;
    sends_syncfs_ &= (out.flags2 & kSendsSyncfs) != 0;
    tells_fsetid_ &= (out.flags & FUSE_HANDLE_KILLPRIV_V2) != 0;
    extends_setxattr_ &= (out.flags & FUSE_SETXATTR_EXT) != 0;
}

bool resend_requests(int fd) {
    const fuse_out_header header = {sizeof header, kNotifyResend, 0};
    return write(fd, &header, sizeof header) >= 0;
}

bool awaits_reply(const fuse_in_header& request) {
    return request.len >= sizeof request && request.opcode != FUSE_FORGET &&
           request.opcode != FUSE_BATCH_FORGET && request.opcode != FUSE_INTERRUPT;
}

// This replies to the request's INTERRUPT. The kernel says EINVAL if there has been no signal.
bool probe_request(int fd, uint64_t unique) {
    constexpr uint64_t kOfInterrupt = 1;  // FUSE_INT_REQ_BIT
    const fuse_out_header header = {sizeof header, -EAGAIN, unique | kOfInterrupt};
    return write(fd, &header, sizeof header) >= 0 || errno != ENOENT;
}

bool fail_request(int fd, uint64_t unique) {
    fuse_out_header reply = {sizeof reply, -EIO, unique};
    const iovec part = {&reply, sizeof reply};
    return send_reply(fd, &part, 1) >= 0;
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

void invalidate_pages(int fd, uint64_t node) {
    fuse_notify_inval_inode_out all = {node, 0, 0};
    fuse_out_header header = {sizeof header + sizeof all, FUSE_NOTIFY_INVAL_INODE, 0};
    const iovec parts[] = {{&header, sizeof header}, {&all, sizeof all}};
    [[maybe_unused]] const ssize_t written = writev(fd, parts, std::size(parts));
}

// A STORE of no bytes ends when the kernel has searched for the node.
bool has_node(int fd, uint64_t node) {
    fuse_notify_store_out store = {node, 0, 0, 0};
    fuse_out_header header = {sizeof header + sizeof store, FUSE_NOTIFY_STORE, 0};
    const iovec parts[] = {{&header, sizeof header}, {&store, sizeof store}};
    return writev(fd, parts, std::size(parts)) >= 0 || errno != ENOENT;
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
    for (const iovec& part : std::span(parts, static_cast<size_t>(count)))
        map_for_reading({static_cast<const uint8_t*>(part.iov_base), part.iov_len});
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
