// SPDX-License-Identifier: Apache-2.0
#include "fuse/guard/host_order.h"

#include <dirent.h>
#include <poll.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>
#include <functional>

#include "common/base/log.h"
#include "common/base/text.h"
#include "common/base/words.h"
#include "fuse/guard/systemd.h"

namespace lumeofs::fusefs {
namespace {

constexpr std::string_view kScopePrefix = "lumeofs-mount-";
constexpr Nanos kUnitsPatience = 15 * kMinute;
constexpr Nanos kScopeStopTimeout = 25 * kMinute;  // systemd forces a shutdown after 30 minutes
constexpr Nanos kLoginPatience = 30 * kSecond;     // systemd kills a login after 90 s

void poll_until(Nanos patience, const std::function<bool()>& holds) {
    Nanos pause = 5 * kMillisecond;
    for (Nanos left = patience; left > 0 && !holds(); left -= pause) {
        pause = std::min(2 * pause, 200 * kMillisecond);
        poll(nullptr, 0, static_cast<int>(pause / kMillisecond));
    }
}

bool is_mount_scope(std::string_view unit) {
    return unit.starts_with(kScopePrefix) && unit.ends_with(".scope");
}

// A scope also waits for the unmounts, which normally end its client.
bool have_other_units_stopped(bool is_unmount) {
    std::optional<Systemd> systemd = Systemd::connect();  // a kept connection would queue signals
    if (!systemd) return true;
    auto jobs = systemd->stop_jobs();
    if (!jobs) return true;
    const size_t count = jobs->size();
    std::erase_if(*jobs, [&](const Systemd::Job& job) {
        if (!job.is_running) return false;
        if (!is_unmount || !job.unit.ends_with(".mount")) return is_mount_scope(job.unit);
        const std::string type = systemd->text(job.unit, "Mount", "Type");
        return type == "fuse.lumeofs" || type == "lumeofs";
    });
    if (std::ranges::any_of(*jobs, &Systemd::Job::is_running)) return false;
    // systemd answers calls before it starts the jobs that have just become runnable.
    if (!std::ranges::all_of(*jobs, [&](const auto& job) { return systemd->is_blocked(job); }))
        return false;
    const auto again = systemd->stop_jobs();
    return !again || again->size() == count;
}

// "/user.slice/user-1000.slice/" for a process in a login or a terminal, and otherwise "".
std::string login_slice_of(pid_t pid) {
    constexpr std::string_view kUsers = "/user.slice/";
    const std::string cgroup = Systemd::cgroup_of(pid);
    if (!cgroup.starts_with(kUsers) || !cgroup.ends_with(".scope") ||
        cgroup.ends_with("/init.scope"))
        return "";
    return cgroup.substr(0, cgroup.find('/', kUsers.size()) + 1);
}

bool have_logins_ended(const std::string& slice) {
    const std::unique_ptr<DIR, int (*)(DIR*)> processes(opendir("/proc"), closedir);
    while (const dirent* entry = processes ? readdir(processes.get()) : nullptr) {
        const std::optional<uint64_t> pid = parse_number(entry->d_name);
        if (!pid || login_slice_of(static_cast<pid_t>(*pid)) != slice) continue;
        std::string name;
        std::ifstream(fmt::format("/proc/{}/comm", *pid)) >> name;
        if (name != "lumeofs-fuse" && name != "lumeofs-guard" && name != "fusermount3")
            return false;
    }
    return true;
}

// Its children include the fusermount3 of `auto_unmount`.
Systemd::Pids guard_and_children() {
    Systemd::Pids pids = {static_cast<uint32_t>(getppid()), static_cast<uint32_t>(getpid())};
    std::ifstream children(fmt::format("/proc/{0}/task/{0}/children", getppid()));
    for (uint32_t child = 0; children >> child;) pids.push_back(child);
    return pids;
}

}  // namespace

void enter_mount_scope(const std::string& mount_point) {
    std::error_code unknown;
    if (geteuid() != 0 ||
        !std::filesystem::equivalent("/proc/1/ns/mnt", "/proc/self/ns/mnt", unknown))
        return;
    std::optional<Systemd> systemd = Systemd::connect();
    const std::string unit = Systemd::own_unit();
    if (!systemd || is_mount_scope(unit)) return;
    // Such a service would end with the departure of its processes.
    if (systemd->text(unit, "Service", "Type") == "forking" &&
        !systemd->flag(unit, "Service", "RemainAfterExit"))
        return;
    const std::string scope = fmt::format("{}{}.scope", kScopePrefix, getppid());
    std::vector<Systemd::Property> properties = {
        {"PIDs", guard_and_children()},
        {"Description", "LumeoFS client of " + excerpt(mount_point)},
        {"After",
         Systemd::Names{"network.target", "network-online.target", "remote-fs-pre.target"}},
        {"TimeoutStopUSec", uint64_t{kScopeStopTimeout / kMicrosecond}},
        {"OOMPolicy", std::string("continue")}};  // the guard restarts a killed client
    Status started = systemd->start_transient(scope, properties);
    if (!started.is_ok()) {  // older scopes have no OOMPolicy, or a replaced client has just exited
        properties.pop_back();
        properties.front().value = guard_and_children();
        started = systemd->start_transient(scope, properties);
    }
    if (started.is_ok())
        return poll_until(2 * kSecond, [&] { return Systemd::own_unit() == scope; });
    LFS_LOG(warn,
            "cannot create {} ({}): unmount {} before a shutdown",
            scope,
            started.text(),
            mount_point);
}

bool is_host_shutting_down() {
    std::optional<Systemd> systemd = Systemd::connect();
    return systemd && systemd->is_shutting_down();
}

void await_mount_users(const std::atomic<bool>& is_unmounted) {
    const std::string unit = Systemd::own_unit(), slice = login_slice_of(0);
    const bool is_unmount = unit.ends_with(".mount");
    if (is_unmount || is_mount_scope(unit)) {
        poll_until(kUnitsPatience,
                   [&] { return is_unmounted || have_other_units_stopped(is_unmount); });
    } else if (!slice.empty()) {
        poll_until(kLoginPatience, [&] { return is_unmounted || have_logins_ended(slice); });
    }
}

// The timeout kills this process, so the retry is queued now, behind the unit's job. Its pause lets
// the boot proceed even if several mounts time out in turn.
void retry_mount_unit_on_timeout() {
    static std::atomic<bool> is_queued = false;
    const std::string unit = Systemd::own_unit();
    if (!unit.ends_with(".mount") || is_queued.exchange(true)) return;
    std::optional<Systemd> systemd = Systemd::connect();
    if (!systemd) return;
    const char* script =
        "timed_out() { systemctl show -p Result -- \"$0\" | grep -qx Result=timeout; }; "
        "if timed_out && sleep 3 && timed_out; then systemctl start --no-block -- \"$0\"; fi";
    const Status queued = systemd->start_transient(
        fmt::format("lumeofs-retry-{}.service", getpid()),
        {{"Description", "LumeoFS retry of " + unit},
         {"After", Systemd::Names{unit}},
         {"ExecStart", Systemd::Command{{"/bin/sh", "-c", script, unit}}}});
    if (!queued.is_ok())
        LFS_LOG(warn, "{} will not be retried after a timeout: {}", unit, queued.text());
}

}  // namespace lumeofs::fusefs
