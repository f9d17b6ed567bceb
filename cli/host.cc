// SPDX-License-Identifier: Apache-2.0
#include "cli/host.h"

#include <arpa/inet.h>
#include <fmt/format.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <pwd.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "cli/process.h"
#include "common/base/words.h"
#include "common/env/encryption_gate.h"
#include "common/env/file_system.h"
#include "common/env/own_file_system.h"
#include "common/env/posix_file_system.h"
#include "common/wire/frame.h"

namespace lumeofs::cli {
namespace {

constexpr const char* kDaemonsUser = "lumeofs";
constexpr Nanos kHostStartPatience = 2 * kMinute;

const passwd* daemons_user() { return geteuid() == 0 ? getpwnam(kDaemonsUser) : nullptr; }
std::string program_of(Role daemon) { return fmt::format("lumeofs-{}", role_name(daemon)); }

// A socket on which `attach` (bind or connect) has worked, or -errno.
int attached_socket(std::string host,
                    const std::string& port,
                    int type,
                    decltype(&connect) attach) {
    if (host.starts_with('[')) host = host.substr(1, host.size() - 2);
    addrinfo wanted = {}, *found = nullptr;
    wanted.ai_socktype = type;
    if (getaddrinfo(host.c_str(), port.c_str(), &wanted, &found) != 0) return -EADDRNOTAVAIL;
    const int fd = socket(found->ai_family, type | SOCK_CLOEXEC, 0), yes = 1;
    setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    const int result = attach(fd, found->ai_addr, found->ai_addrlen) == 0 ? fd : -errno;
    freeaddrinfo(found);
    if (result < 0) close(fd);
    return result;
}

// Nothing is sent.
std::string address_towards(const std::string& peer) {
    const int fd = attached_socket(host_of(peer), lumeofs::port_of(peer), SOCK_DGRAM, connect);
    if (fd < 0) return "";
    sockaddr_in own = {};
    socklen_t size = sizeof own;
    getsockname(fd, reinterpret_cast<sockaddr*>(&own), &size);
    close(fd);
    return own.sin_family == AF_INET ? inet_ntoa(own.sin_addr) : "";
}

bool systemctl(std::vector<std::string> words) {
    words.insert(words.begin(), "systemctl");
    const Result<int> status = run_program({words, ""}, kHostStartPatience);
    return status && *status == 0;
}

bool is_listening(const HostDaemon& daemon) {
    const int fd = attached_socket(daemon.address, std::to_string(daemon.port), SOCK_STREAM, bind);
    if (fd >= 0) close(fd);
    return fd == -EADDRINUSE;
}

// The shell opens the log, so that the file is the daemon's.
bool start_in_background(const HostDaemon& daemon) {
    if (is_listening(daemon)) return true;
    std::vector<std::string> words = {"sh",
                                      "-c",
                                      R"(cd / && exec "$0" -config "$1" 2>>"$2")",
                                      own_directory() + "/" + program_of(daemon.role),
                                      daemon.config_file,
                                      daemon.log_file};
    if (daemons_user()) {
        words.insert(
            words.begin(),
            {"setpriv", "--reuid", kDaemonsUser, "--regid", kDaemonsUser, "--init-groups"});
    }
    const Result<pid_t> pid = start_program({words, ""});
    for (const Nanos end = time_now() + kHostStartPatience; pid && time_now() < end;) {
        if (wait_for_end(*pid, 50 * kMillisecond)) break;
        if (is_listening(daemon)) return true;
    }
    return false;
}

}  // namespace

std::string default_data_directory(Role daemon) {
    return fmt::format("{}/{}", kDataDirectory, role_name(daemon));
}

Result<std::string> own_address(const std::string& peer) {
    std::vector<std::string> found;
    ifaddrs* all = nullptr;
    getifaddrs(&all);
    for (const ifaddrs* one = all; one; one = one->ifa_next) {
        const auto* address = reinterpret_cast<const sockaddr_in*>(one->ifa_addr);
        if (address && address->sin_family == AF_INET &&
            (one->ifa_flags & (IFF_UP | IFF_LOOPBACK)) == IFF_UP)
            found.emplace_back(inet_ntoa(address->sin_addr));
    }
    freeifaddrs(all);
    if (found.size() == 1) return found[0];
    const std::string routed = peer.empty() ? "" : address_towards(peer);
    if (std::ranges::count(found, routed) != 0) return routed;
    return Status(
        Errc::config,
        fmt::format("cannot choose an address for this host, which has {}: give --address HOST",
                    found.empty() ? "none" : fmt::format("{}", fmt::join(found, ", "))));
}

Status check_can_listen(const std::string& host, uint16_t port) {
    const int fd = attached_socket(host, std::to_string(port), SOCK_STREAM, bind);
    if (fd >= 0) return close(fd), ok_status();
    return Status(
        Errc::config,
        fmt::format("cannot listen on {}:{}: {}. {}",
                    host,
                    port,
                    std::strerror(-fd),
                    fd == -EADDRINUSE ? "Stop the program that uses the port (see `ss -ltnp`)"
                                      : "--address must be an address of this host"));
}

Status check_disks_mounted(const std::vector<std::string>& dirs) {
    PosixFileSystem fs;
    FileSystemsInUse in_use;
    for (const std::string& dir : dirs) {
        LFS_ASSIGN(const bool exists, fs.exists(dir));
        const Status own = claim_file_system(fs, exists ? dir : parent_dir(dir), &in_use);
        if (!own.is_ok()) return Status(Errc::config, own.text());
    }
    return ok_status();
}

Status check_encrypted(const std::string& dir) {
    const Status allowed = EncryptionGate("the cluster", true).check(dir);
    return allowed.is_ok() ? allowed : Status(Errc::config, allowed.text());
}

Status check_installed(Role daemon) {
    const std::string name = program_of(daemon);
    if (access((own_directory() + "/" + name).c_str(), X_OK) == 0) return ok_status();
    return Status(
        Errc::config,
        fmt::format(
            "{0} is not in {1}: install the package {0}{2}",
            name,
            own_directory(),
            daemon == Role::chunkd ? ", or give --metad to run only a metadata server" : ""));
}

void give_to_daemons(const std::string& path) {
    const passwd* user = daemons_user();
    if (user && lchown(path.c_str(), user->pw_uid, user->pw_gid) != 0)
        fmt::print(stderr, "lumeofs: chown {} {}: {}\n", kDaemonsUser, path, std::strerror(errno));
}

Status make_daemons_directory(const std::string& path, unsigned mode) {
    LFS_TRY(make_directories(parent_dir(path)));
    if (mkdir(path.c_str(), mode) == 0) return give_to_daemons(path), ok_status();
    if (errno == EEXIST) return ok_status();
    return Status(Errc::config, fmt::format("cannot create {}: {}", path, std::strerror(errno)));
}

Status make_configuration_directory(const std::string& path) {
    if (access(path.c_str(), F_OK) == 0) return ok_status();
    LFS_TRY(make_directories(path));
    const passwd* user = daemons_user();
    if (!user || (lchown(path.c_str(), 0, user->pw_gid) == 0 && chmod(path.c_str(), 01775) == 0))
        return ok_status();
    return Status(Errc::config, fmt::format("cannot set up {}: {}", path, std::strerror(errno)));
}

bool has_unit(Role daemon) {
    return access("/run/systemd/system", F_OK) == 0 && systemctl({"cat", program_of(daemon)});
}

Status start_on_host(const HostDaemon& daemon) {
    const std::string name = program_of(daemon.role);
    const bool by_unit = has_unit(daemon.role);
    if (by_unit ? systemctl({"enable", "--now", name}) : start_in_background(daemon))
        return ok_status();
    return Status(Errc::io,
                  fmt::format("{} failed to start{}. The end of {}:\n{}",
                              name,
                              by_unit ? " (see systemctl status " + name + ")" : "",
                              daemon.log_file,
                              tail_of(daemon.log_file, 2)));
}

}  // namespace lumeofs::cli
