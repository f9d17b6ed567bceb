// SPDX-License-Identifier: Apache-2.0
// Orders for a mount of this host. They go through the mount, not to the cluster.
#include <sys/xattr.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <semaphore>
#include <thread>

#include "cli/ops/ops.h"
#include "common/admin/figures.h"

namespace lumeofs::cli {
namespace {

constexpr std::chrono::seconds kSilent{2};

// 0, or an errno. A long wait is told.
int sync_now(const std::string& path) {
    std::binary_semaphore ended(0);
    const std::jthread speaker([&ended] {
        if (!ended.try_acquire_for(kSilent))
            std::fputs("waiting for the cluster; check its health with `lumeofs status`\n", stderr);
    });
    const int error = getxattr(path.c_str(), kSyncAttribute, nullptr, 0) < 0 ? errno : 0;
    ended.release();
    return error;
}

}  // namespace

// sync(1) does not reach a FUSE file system.
int sync_mount(Call& call) {
    const std::string path = call["mounted"].text();
    const auto nothing = [](const Json&) { return std::string(); };
    const int error = sync_now(path);
    if (error == 0) return call.tell({200, Json{{"synced", true}}}, nothing);
    const std::string why = std::strerror(error);
    if (error == EIO || error == ENOSPC) {
        return call.complain(api_error(
            500,
            "lost",
            "changes that this mount had acknowledged were lost or moved to lost+found-UID: " + why,
            "see the log of lumeofs-fuse; lumeofs file info INODE shows the path"));
    }
    if (error == ETIMEDOUT || error == ENOTCONN) {
        return call.complain(api_error(503,
                                       "unavailable",
                                       "the changes of this mount may not be durable: " + why,
                                       "lumeofs status"));
    }
    const bool foreign = error == ENODATA || error == EOPNOTSUPP;
    return call.complain(api_error(404,
                                   "not_found",
                                   path + (foreign ? " is not in a LumeoFS mount" : ": " + why),
                                   "findmnt -t fuse.lumeofs"));
}

}  // namespace lumeofs::cli
