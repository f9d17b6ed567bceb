// SPDX-License-Identifier: Apache-2.0
#include "csi/node/guard_processes.h"

#include <poll.h>
#include <sys/wait.h>
#include <unistd.h>

#include <csignal>
#include <set>

#include "common/admin/shared_mount.h"
#include "common/base/log.h"
#include "common/env/daemon.h"
#include "common/env/subprocess.h"

namespace lumeofs::csi {
namespace {

constexpr int kGuardPollMs = 5;
constexpr int kGuardSpacingMs = 50;
constexpr Nanos kGuardScanInterval = 200 * kMillisecond;
constexpr unsigned kScansPerRestart = 10;

}  // namespace

Status GuardProcesses::start(const StagedVolume& volume, const char* role) {
    std::vector<std::string> words = volume.guard_arguments(role);
    words.insert(words.begin(), program_);
    const std::lock_guard lock(mutex_);
    if (is_stopping_) return {Errc::unavailable, "the node plugin is stopping"};
    if (running_.contains(volume.directory())) return {};
    LFS_ASSIGN(const pid_t pid, start_subprocess({std::move(words)}));
    running_[volume.directory()] = pid;
    return {};
}

std::map<std::string, pid_t> GuardProcesses::running() {
    const std::lock_guard lock(mutex_);
    for (pid_t pid = 0; (pid = waitpid(-1, nullptr, WNOHANG)) > 0;)
        std::erase_if(running_, [pid](const auto& guard) { return guard.second == pid; });
    return running_;
}

void GuardProcesses::signal(const std::string& directory, int number) {
    const std::lock_guard lock(mutex_);
    const auto found = running_.find(directory);
    if (found != running_.end()) kill(found->second, number);
}

Status GuardProcesses::mount(const StagedVolume& volume, const Call& call) {
    LFS_TRY(start(volume, shared_mount::kFirst));
    for (; call.time_left() > 0; poll(nullptr, 0, kGuardPollMs)) {
        if (!running().contains(volume.directory())) return volume.failure();
        if (volume.has_served()) return {};
    }
    signal(volume.directory(), SIGKILL);
    while (running().contains(volume.directory())) poll(nullptr, 0, kGuardPollMs);
    return {Errc::unavailable, "the cluster at " + volume.request().source + " does not respond"};
}

void GuardProcesses::supervise() {
    std::set<std::string> started_lately;
    for (unsigned scan = 1;; ++scan) {
        if (scan % kScansPerRestart == 0) started_lately.clear();
        const auto guards = running();
        for (const StagedVolume& volume : StagedVolume::list(state_dir_)) {
            if (guards.contains(volume.directory()) || !volume.has_served() || !volume.has_guard())
                continue;
            if (!started_lately.insert(volume.directory()).second) continue;
            if (const Status started = start(volume, role_); !started.is_ok())
                LFS_LOG(error, "volume {}: {}", volume.id(), started.text());
            if (!pause_daemon(kGuardSpacingMs * kMillisecond)) return;
        }
        if (!pause_daemon(kGuardScanInterval)) return;
    }
}

void GuardProcesses::hand_over() {
    {
        const std::lock_guard lock(mutex_);
        is_stopping_ = true;
    }
    for (const auto& [directory, pid] : running()) {
        signal(directory, SIGTERM);
        for (int ms = 0; ms < kGuardSpacingMs && running().contains(directory); ms += kGuardPollMs)
            poll(nullptr, 0, kGuardPollMs);
    }
    if (const size_t left = running().size(); left > 0)
        LFS_LOG(info, "waiting for another container to take over; mounts left: {}", left);
    while (!running().empty()) poll(nullptr, 0, kGuardSpacingMs);
}

}  // namespace lumeofs::csi
