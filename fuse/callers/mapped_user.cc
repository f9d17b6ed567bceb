// SPDX-License-Identifier: Apache-2.0
#include "fuse/callers/mapped_user.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <fstream>
#include <memory>
#include <optional>
#include <sstream>

namespace lumeofs::fusefs {
namespace {

// The interface of Linux 6.15, which older headers lack. New system calls have the same distance
// from each other on all architectures.
constexpr long kStatmountCall = SYS_mount_setattr + 15;
constexpr unsigned kUniqueMountId = 0x4000;                         // STATX_MNT_ID_UNIQUE
constexpr unsigned long kGetNamespaceId = _IOR(0xb7, 5, uint64_t);  // NS_GET_MNTNS_ID
constexpr uint64_t kMountBasics = 0x2;                              // STATMOUNT_MNT_BASIC
constexpr uint64_t kMountMaps = 0x6000;                             // STATMOUNT_MNT_UIDMAP, _GIDMAP
constexpr uint64_t kMountIsMapped = 0x10'0000;                      // MOUNT_ATTR_IDMAP

struct StatmountRequest {
    uint32_t size = 32, unused = 0;
    uint64_t mount = 0, mask = kMountBasics | kMountMaps, mount_namespace = 0;
};

struct StatmountReply {
    struct Ranges {
        uint32_t count, offset;
    };
    uint64_t head, mask, before_attributes[6], attributes, before_maps[10];
    Ranges uids, gids;
    uint64_t spare[43];
    char strings[32 * 1024];  // two maps have at most 680 ranges of 33 bytes

    // A range is "FIRST-STORED FIRST-OF-CALLER COUNT" and a NUL.
    std::optional<uint32_t> stored_id(Ranges ranges, uint32_t id) const {
        for (size_t i = 0, at = ranges.offset; i < ranges.count && at < sizeof strings; ++i) {
            const std::string range(strings + at);
            uint32_t stored = 0, first = 0, count = 0;
            std::istringstream(range) >> stored >> first >> count;
            if (id >= first && id - first < count) return stored + (id - first);
            at += range.size() + 1;
        }
        return std::nullopt;
    }
};
static_assert(offsetof(StatmountReply, uids) == 152 && offsetof(StatmountReply, strings) == 512);

// Returns 0 or an errno. It sends no request to the file system.
int stat_mount_of(const CallerDirectory& directory, StatmountReply* reply) {
    const std::string path = fmt::format("/proc/{}/fd/{}", directory.thread, directory.descriptor);
    struct statx file = {};
    if (statx(AT_FDCWD, path.c_str(), AT_STATX_DONT_SYNC, STATX_INO | kUniqueMountId, &file) != 0)
        return errno;
    if (makedev(file.stx_dev_major, file.stx_dev_minor) != directory.device ||
        file.stx_ino != directory.inode)
        return EBADF;
    StatmountRequest request;
    request.mount = file.stx_mnt_id;
    const int space =
        ::open(fmt::format("/proc/{}/ns/mnt", directory.thread).c_str(), O_RDONLY | O_CLOEXEC);
    if (space < 0) return errno;
    const bool is_known = ::ioctl(space, kGetNamespaceId, &request.mount_namespace) == 0 &&
                          syscall(kStatmountCall, &request, reply, sizeof *reply - 1, 0) == 0;
    const int error = is_known ? 0 : errno;
    ::close(space);
    return error;
}

bool has_only_plain_mounts(const CallerDirectory& directory) {
    const std::string wanted =
        fmt::format("{}:{}", major(directory.device), minor(directory.device));
    std::ifstream table(fmt::format("/proc/{}/mountinfo", directory.thread));
    bool has_any = false;
    for (std::string line, skipped, device, options; std::getline(table, line);) {
        std::istringstream(line) >> skipped >> skipped >> device >> skipped >> skipped >> options;
        if (device != wanted) continue;
        if (options.contains("idmapped")) return false;
        has_any = true;
    }
    return has_any;
}

}  // namespace

Status map_through_mount(const CallerDirectory& directory, ProcessFacts* user) {
    const auto mount = std::make_unique<StatmountReply>();
    if (const int error = stat_mount_of(directory, mount.get())) {
        // A client without privileges, or under a seccomp filter, may not look.
        const bool is_barred = error == EACCES || error == EPERM || error == ENOSYS;
        if (is_barred && has_only_plain_mounts(directory)) return {};
        return Status(Errc::acces, "the client cannot read the ID mapping of your mount");
    }
    if ((mount->attributes & kMountIsMapped) == 0) return {};
    if ((mount->mask & kMountMaps) != kMountMaps)
        return Status(Errc::acces, "on an id-mapped mount, this command needs Linux 6.15");
    const auto uid = mount->stored_id(mount->uids, user->uid);
    const auto gid = mount->stored_id(mount->gids, user->gid);
    if (!uid || !gid)
        return Status(Errc::acces, "this id-mapped mount does not map your user or group");
    user->uid = *uid;
    user->gid = *gid;
    std::vector<uint32_t> groups;
    for (const uint32_t group : user->groups) {
        if (const auto stored = mount->stored_id(mount->gids, group)) groups.push_back(*stored);
    }
    user->groups = std::move(groups);
    return {};
}

}  // namespace lumeofs::fusefs
