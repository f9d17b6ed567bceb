// SPDX-License-Identifier: Apache-2.0
// How a helper was started, and where its lumeofs-fuse is. single-thread.
#pragma once

#include <unistd.h>

#include <climits>
#include <cstdlib>
#include <cstring>
#include <string>

// `place` beside the directory that we are in; symbolic links to us are followed first.
inline std::string beside_us(const char* place) {
    char path[PATH_MAX];
    const ssize_t size = readlink("/proc/self/exe", path, sizeof path - 1);
    if (size <= 0) return "";
    path[size] = '\0';
    char* slash = std::strrchr(path, '/');
    if (!slash) return "";
    *slash = '\0';
    return std::string(path) + place;
}

inline std::string find_client_program() {
    for (const char* place : {"/lumeofs-fuse", "/../bin/lumeofs-fuse"}) {
        std::string near = beside_us(place);
        if (!near.empty() && access(near.c_str(), X_OK) == 0) return near;
    }
    return LUMEO_BINDIR "/lumeofs-fuse";
}

// The parent, mount(8) or umount(8), is a command of a unit.
inline bool is_run_by_systemd() {
    const char* pid = std::getenv("SYSTEMD_EXEC_PID");
    return pid != nullptr && pid == std::to_string(getppid());
}
