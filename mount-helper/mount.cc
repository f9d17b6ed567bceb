// SPDX-License-Identifier: Apache-2.0
// mount.fuse.lumeofs: what mount(8) runs for `mount -t fuse.lumeofs SOURCE DIR -o OPTIONS` and for
// fstab lines. Translates the helper's command line and becomes lumeofs-fuse, which stands beside
// it, in ../bin or in LUMEO_BINDIR. Runs as root: of the environment, it reads only
// SYSTEMD_EXEC_PID.
#include <fcntl.h>
#include <linux/nsfs.h>
#include <sched.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>
#include <cerrno>
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <string>
#include <utility>
#include <vector>

#include "mount-helper/invocation.h"

namespace {

using FileIdentity = std::pair<dev_t, ino_t>;

// Of the descriptor itself if `path` is empty. Zeros if there is no such file.
FileIdentity identity_of(const char* path, int descriptor = AT_FDCWD) {
    struct stat file = {};
    if (fstatat(descriptor, path, &file, AT_EMPTY_PATH) != 0) return {};
    return {file.st_dev, file.st_ino};
}

// lumeofs-fuse runs in the namespace, with its libraries, and renews its key there. So that must
// show this host's system and not a container's. Returns the obstacle, or "".
std::string enter_namespace(const std::string& name, const std::string& program) {
    const bool is_pid = name.find_first_not_of("0123456789") == std::string::npos;
    const std::string path = is_pid ? "/proc/" + name + "/ns/mnt" : name;
    const int space = open(path.c_str(), O_RDONLY | O_CLOEXEC);
    if (space < 0) return strerror(errno);
    const FileIdentity owner = identity_of("", ioctl(space, NS_GET_USERNS));
    const bool is_ours = owner == identity_of("/proc/self/ns/user");
    const auto system = [&program] {
        return std::vector{identity_of("/"),
                           identity_of("/etc"),
                           identity_of("/proc/self/exe"),
                           identity_of(program.c_str())};
    };
    const std::vector<FileIdentity> before = system();
    if (setns(space, CLONE_NEWNS) != 0) return strerror(errno);
    if (is_ours && system() == before) return "";
    return "it is a container's. Mount on the host and bind that, or run mount in the container";
}

}  // namespace

int main(int argc, char** argv) {
    // mount(8) keeps its defaults to itself. At a remount it names the other flags that stay.
    std::string options = "rw,dev,suid,exec,async,atime,diratime,symfollow,nolazytime";
    std::vector<std::string> places;
    std::string mount_namespace;
    bool fake = false;
    for (int flag = 0; (flag = getopt(argc, argv, "-fnrsvwo:t:N:")) != -1;) {
        if (flag == '?') return 1;  // getopt has said why
        if (flag == 1) places.emplace_back(optarg);
        if (flag == 'f') fake = true;
        if (flag == 'r') options += ",ro";
        if (flag == 's') options = "sloppy," + options;
        if (flag == 'o') options += std::string(",") + optarg;
        if (flag == 'N') mount_namespace = optarg;
    }
    places.insert(places.end(), argv + optind, argv + argc);
    // systemd fails a unit whose mount(8) returns without a mount, and kills its processes.
    if (is_run_by_systemd()) options += ",fg";
    if (places.size() != 2) {
        std::fprintf(stderr, "usage: mount.fuse.lumeofs SOURCE DIR [-o OPTIONS]\n");
        return 1;
    }
    if (fake) return 0;
    const std::string program = find_client_program();
    const std::string obstacle =
        mount_namespace.empty() ? "" : enter_namespace(mount_namespace, program);
    if (!obstacle.empty()) {
        std::fprintf(stderr,
                     "mount.fuse.lumeofs: cannot mount in the namespace of -N: %s\n",
                     obstacle.c_str());
        return 32;
    }
    std::vector<std::string> words = {program, places[0], places[1], "-o", options};
    std::vector<char*> pointers;
    for (std::string& word : words) pointers.push_back(word.data());
    pointers.push_back(nullptr);
    char path[] = "PATH=/usr/sbin:/usr/bin:/sbin:/bin";
    char* environment[] = {path, nullptr};
    execve(program.c_str(), pointers.data(), environment);
    std::fprintf(
        stderr, "mount.fuse.lumeofs: cannot run %s: %s\n", program.c_str(), strerror(errno));
    return 32;
}
