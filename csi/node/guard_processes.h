// SPDX-License-Identifier: Apache-2.0
// GuardProcesses: this container's guards, one for each staged volume
// (common/admin/shared_mount.h). They start and stop one at a time, so that the handovers of many
// mounts do not lengthen each other's pauses. It reaps all children of the process. Thread-safe.
#pragma once

#include <sys/types.h>

#include <map>
#include <mutex>

#include "csi/node/staged_volumes.h"
#include "csi/rpc/server.h"

namespace lumeofs::csi {

class GuardProcesses {
public:
    GuardProcesses(std::string program, std::string state_dir, const char* role)
        : program_(std::move(program)), state_dir_(std::move(state_dir)), role_(role) {}

    // Starts the volume's first guard, and waits until it serves. After an error it has exited.
    Status mount(const StagedVolume& volume, const Call& call);
    // For the main thread: starts the missing guards, until SIGTERM or SIGINT.
    void supervise();
    // Returns when each mount has ended or is served from another container.
    void hand_over();

private:
    Status start(const StagedVolume& volume, const char* role);
    void signal(const std::string& directory, int number);
    std::map<std::string, pid_t> running();

    const std::string program_, state_dir_;
    const char* const role_;
    std::mutex mutex_;
    std::map<std::string, pid_t> running_;  // by the volume's directory
    bool is_stopping_ = false;
};

}  // namespace lumeofs::csi
