// SPDX-License-Identifier: Apache-2.0
#include "common/env/subprocess.h"

#include <signal.h>
#include <spawn.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>

namespace lumeofs {

Result<pid_t> start_subprocess(Subprocess child) {
    posix_spawn_file_actions_t files;
    posix_spawn_file_actions_init(&files);
    int highest = STDERR_FILENO;
    for (const auto& [number, ours] : child.descriptors) {
        posix_spawn_file_actions_adddup2(&files, ours, number);
        highest = std::max(highest, number);
    }
    posix_spawn_file_actions_addclosefrom_np(&files, highest + 1);
    if (!child.directory.empty())
        posix_spawn_file_actions_addchdir_np(&files, child.directory.c_str());

    posix_spawnattr_t attributes;
    posix_spawnattr_init(&attributes);
    if (child.is_detached) {
        sigset_t none, all;
        sigemptyset(&none);
        sigfillset(&all);
        posix_spawnattr_setsigmask(&attributes, &none);
        posix_spawnattr_setsigdefault(&attributes, &all);
        posix_spawnattr_setflags(
            &attributes, POSIX_SPAWN_SETSID | POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF);
    }

    std::vector<char*> words(child.arguments.size() + 1);
    for (size_t i = 0; i < child.arguments.size(); ++i) words[i] = child.arguments[i].data();
    pid_t pid = 0;
    const int error = posix_spawnp(&pid, words[0], &files, &attributes, words.data(), environ);
    posix_spawn_file_actions_destroy(&files);
    posix_spawnattr_destroy(&attributes);
    if (error == 0) return pid;
    return Status(Errc::io, "cannot start " + child.arguments[0] + ": " + std::strerror(error));
}

}  // namespace lumeofs
