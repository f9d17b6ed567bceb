// SPDX-License-Identifier: Apache-2.0
#include "fuse/guard/guard_directory.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>

#include <cerrno>
#include <cstdio>
#include <cstring>

#include "common/admin/shared_mount.h"

namespace lumeofs::fusefs {
namespace {

bool lock_byte(const OwnedFd& file, short type, off_t byte) {
    struct flock range = {};
    range.l_type = type;
    range.l_start = byte;
    range.l_len = 1;
    return fcntl(file.get(), F_OFD_SETLK, &range) == 0;
}

// The directory's own path may be too long for an address.
sockaddr_un guard_address(const OwnedFd& directory) {
    sockaddr_un address = {};
    address.sun_family = AF_UNIX;
    std::snprintf(address.sun_path,
                  sizeof address.sun_path,
                  "/proc/self/fd/%d/%s",
                  directory.get(),
                  shared_mount::kSocketFile);
    return address;
}

}  // namespace

Result<GuardDirectory> GuardDirectory::enter(const std::string& path) {
    GuardDirectory made;
    made.directory_ = OwnedFd(open(path.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    struct stat found = {};
    if (!made.directory_ || fstat(made.directory_.get(), &found) != 0)
        return Status(Errc::io, "cannot open " + path + ": " + std::strerror(errno));
    if (found.st_uid != geteuid() || (found.st_mode & 077) != 0)
        return Status(Errc::config, path + " must belong to this user and have mode 700");
    made.lock_file_ = made.open_file(shared_mount::kLockFile);
    if (!made.lock_file_ || !lock_byte(made.lock_file_, F_RDLCK, 1))
        return Status(Errc::io, "cannot lock a file in " + path + ": " + std::strerror(errno));
    return made;
}

OwnedFd GuardDirectory::open_file(const char* name) const {
    return OwnedFd(openat(directory_.get(), name, O_RDWR | O_CREAT | O_CLOEXEC, 0600));
}

OwnedFd GuardDirectory::try_lock() const {
    // A new description of the same file, even if the directory has been removed.
    const std::string path = "/proc/self/fd/" + std::to_string(lock_file_.get());
    OwnedFd file(open(path.c_str(), O_RDWR | O_CLOEXEC));
    return lock_byte(file, F_WRLCK, 0) ? std::move(file) : OwnedFd();
}

uint64_t GuardDirectory::generation() const {
    uint64_t stored = 0;
    return pread(lock_file_.get(), &stored, sizeof stored, 0) == sizeof stored ? stored : 0;
}

bool GuardDirectory::set_generation(uint64_t generation) const {
    return pwrite(lock_file_.get(), &generation, sizeof generation, 0) == sizeof generation;
}

OwnedFd GuardDirectory::listen() const {
    OwnedFd made(socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC | SOCK_NONBLOCK, 0));
    const sockaddr_un address = guard_address(directory_);
    unlink(address.sun_path);
    if (bind(made.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0 ||
        ::listen(made.get(), SOMAXCONN) != 0)
        return {};
    return made;
}

GuardLink GuardDirectory::connect() const {
    OwnedFd made(socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0));
    const sockaddr_un address = guard_address(directory_);
    if (::connect(made.get(), reinterpret_cast<const sockaddr*>(&address), sizeof address) != 0)
        return {};
    return GuardLink(std::move(made));
}

void GuardDirectory::report_failure(const Status& why) const {
    dprintf(open_file(shared_mount::kFailureFile).get(),
            "%d %s",
            static_cast<int>(why.code()),
            std::string(why.text()).c_str());
}

}  // namespace lumeofs::fusefs
