// SPDX-License-Identifier: Apache-2.0
#include "fuse/local_files.h"

#include <fmt/format.h>
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include <cerrno>
#include <system_error>

#include "common/env/posix_file_system.h"
#include "fuse/kernel/owned_fd.h"

namespace lumeofs::fusefs {
namespace {

constexpr const char* kCacheFolder = "lumeofs-cache";

Status unusable_path(const std::string& path) {
    const int error = errno;
    return {Errc::io, path + ": " + std::generic_category().message(error)};
}

Result<OwnedFd> open_cache_folder(const std::string& dir, const std::string& mount_point) {
    if (leads_into(mount_point, dir)) return Status(Errc::inval, dir + " is in this mount");
    const OwnedFd parent(open(dir.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    struct statfs kind {};
    if (!parent || fstatfs(parent.get(), &kind) != 0) return unusable_path(dir);
    if (kind.f_type == FUSE_SUPER_MAGIC)
        return Status(Errc::inval, dir + " is on a FUSE file system; use a local disk");
    const std::string path = dir + "/" + kCacheFolder;
    if (mkdirat(parent.get(), kCacheFolder, S_IRWXU) != 0 && errno != EEXIST)
        return unusable_path(path);
    OwnedFd folder(
        openat(parent.get(), kCacheFolder, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
    struct stat attributes {};
    if (!folder || fstat(folder.get(), &attributes) != 0) return unusable_path(path);
    // Another user could read the files of all, or plant data: the checksums have no secret.
    if (attributes.st_uid != geteuid() || (attributes.st_mode & (S_IRWXG | S_IRWXO)) != 0)
        return Status(Errc::perm, path + " is open to other users; remove it");
    return folder;
}

}  // namespace

bool leads_into(const std::string& mount_point, const std::filesystem::path& path, int links) {
    std::filesystem::path at;
    for (auto part = path.begin(); part != path.end(); ++part) {
        at = (at / *part).lexically_normal();
        if (at == mount_point) return true;
        std::error_code is_no_link;
        const std::filesystem::path target = std::filesystem::read_symlink(at, is_no_link);
        if (is_no_link) continue;
        at = at.parent_path() / target;
        while (++part != path.end()) at /= *part;
        return links > 0 && leads_into(mount_point, at, links - 1);
    }
    return false;
}

client::DiskCacheOptions disk_cache_of(const MountOptions& options) {
    client::DiskCacheOptions cache = options.client.disk_cache;
    if (cache.directory.empty()) return cache;
    static auto* const files = new PosixFileSystem;  // a hung call may outlive main()
    cache.files = files;
    // Through the descriptor, the folder stays the one that was checked, whatever is renamed.
    cache.prepare = [dir = cache.directory,
                     mount_point = options.mount_point,
                     folder = std::make_shared<OwnedFd>()]() -> Result<std::string> {
        *folder = OwnedFd();
        LFS_ASSIGN(*folder, open_cache_folder(dir, mount_point));
        return fmt::format("/proc/self/fd/{}", folder->get());
    };
    return cache;
}

}  // namespace lumeofs::fusefs
