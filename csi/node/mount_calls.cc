// SPDX-License-Identifier: Apache-2.0
#include "csi/node/mount_calls.h"

#include <sys/xattr.h>

#include <algorithm>
#include <chrono>

#include "common/admin/figures.h"
#include "common/base/log.h"
#include "csi/node/host_mounts.h"
#include "csi/node/volume_group.h"

namespace lumeofs::csi {

Call part_of(const Call& call, Nanos patience) {
    const Nanos left = call.time_left();
    return {call.deadline - std::max(left - patience, std::min(left / 4, kSecond))};
}

// An earlier call's result is not reused: it may not cover what has happened since.
Status MountCalls::run(const std::string& name, const Call& call, std::function<Status()> work) {
    std::unique_lock lock(mutex_);
    const auto await = [&](auto condition) {
        if (finished_.wait_for(lock, std::chrono::nanoseconds(call.time_left()), condition))
            return Status();
        return Status(Errc::timeout, name + " has not finished yet");
    };
    LFS_TRY(await([&] {
        std::erase_if(workers_, [](const auto& one) { return one.second.result->has_value(); });
        return !workers_.contains(name);
    }));
    const auto result = std::make_shared<std::optional<Status>>();
    std::jthread thread([this, result, work = std::move(work)] {
        const Status status = work();
        const std::lock_guard finishing(mutex_);
        *result = status;
        finished_.notify_all();
    });
    workers_[name] = {result, std::move(thread)};
    LFS_TRY(await([&] { return result->has_value(); }));
    return **result;
}

Result<Json> MountCalls::figures(const std::string& path, const Call& call) {
    const auto text = std::make_shared<std::string>(64 * 1024, '\0');
    LFS_TRY(run("a request to the client of " + path, call, [=] {
        const ssize_t size = getxattr(path.c_str(), kStatsAttribute, text->data(), text->size());
        if (size < 0) return system_failure("reach the client of " + path);
        text->resize(static_cast<size_t>(size));
        return Status();
    }));
    return Json::parse(*text);
}

Result<struct statvfs> MountCalls::space(const std::string& path, const Call& call) {
    const auto found = std::make_shared<struct statvfs>();
    LFS_TRY(run("statfs of " + path, call, [=] {
        return statvfs(path.c_str(), found.get()) == 0
                   ? Status()
                   : system_failure("read the usage of " + path);
    }));
    return *found;
}

Status MountCalls::sync(const std::string& path, const Call& call) {
    return run("the write-back of " + path, call, [=] {
        if (getxattr(path.c_str(), kSyncAttribute, nullptr, 0) >= 0) return Status();
        Status failed = system_failure("write back the last changes of " + path);
        LFS_LOG(error, "{}", failed.text());  // the caller may have left, and a loss is told once
        return failed;
    });
}

Status MountCalls::set_group(const std::string& path, gid_t group, const Call& call) {
    return run("applying fsGroup to " + path, call, [=] { return set_volume_group(path, group); });
}

}  // namespace lumeofs::csi
