// SPDX-License-Identifier: Apache-2.0
// Orders for a mount of this host. They go through the mount, not to the cluster.
#include <sys/xattr.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <semaphore>
#include <thread>

#include "cli/ops/ops.h"
#include "common/admin/figures.h"
#include "common/base/text.h"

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

// Returns 0 or an errno.
int read_mount_json(const std::string& path, const char* attribute, Json* value) {
    std::string text(64 * 1024, '\0');
    const ssize_t size = getxattr(path.c_str(), attribute, text.data(), text.size());
    if (size < 0) return errno;
    *value = Json::parse(text.substr(0, static_cast<size_t>(size)));
    return 0;
}

std::string accepted_text(const Json& fences) {
    std::string text;
    for (const Json& fence : fences.items()) {
        std::string inodes;
        for (const Json& ino : fence["inodes"].items()) inodes += " " + ino.text();
        const uint64_t count = fence["count"].number();
        text += format("accepted: user {}{} has lost changes to inode{}{}{}\n",
                       fence["uid"].text(),
                       fence["group"].is_null() ? "" : " in " + printable(fence["group"].text()),
                       count == 1 ? "" : "s",
                       inodes,
                       count > fence["inodes"].items().size() ? " and more" : "");
    }
    return text.empty() ? "there is no fence that this user can end\n" : text;
}

ApiAnswer loss_error(const std::string& path, int error) {
    constexpr size_t kFencesNamed = 3;
    std::string message =
        format("changes that this mount had acknowledged were lost or moved to lost+found-UID: {}",
               std::strerror(error));
    Json figures;
    read_mount_json(path, kStatsAttribute, &figures);
    const std::vector<Json> fences = figures["fences"].items();
    for (size_t i = 0; i < std::min(fences.size(), kFencesNamed); ++i)
        message += "; " + fences[i]["text"].text();
    if (fences.size() > kFencesNamed) message += "; `lumeofs status` lists more";
    std::string next = "see the log of lumeofs-fuse; lumeofs file info INODE shows the path";
    if (error == ENOSPC && figures["recovery_pending"].number() > 0) {
        message += "; the mount keeps data in memory until lost+found-UID has room for it";
        next = "free some space, and run lumeofs sync " + shell_word(path);
    }
    if (!fences.empty())
        next += "; to go on, as that user or root: lumeofs sync --accept-loss " + shell_word(path);
    return api_error(500, "lost", message, next);
}

ApiAnswer sync_error(const std::string& path, int error) {
    const std::string why = std::strerror(error);
    if (error == EIO || error == ENOSPC || error == EDQUOT) return loss_error(path, error);
    if (error == ETIMEDOUT || error == ENOTCONN) {
        return api_error(503,
                         "unavailable",
                         "the changes of this mount may not be durable: " + why,
                         "lumeofs status");
    }
    const bool foreign = error == ENODATA || error == EOPNOTSUPP;
    return api_error(404,
                     "not_found",
                     path + (foreign ? " is not in a LumeoFS mount" : ": " + why),
                     "findmnt -t fuse.lumeofs");
}

ApiAnswer acceptance_error(const std::string& path, int error) {
    const std::string command = "lumeofs sync --accept-loss " + shell_word(path);
    if (error == EIO)
        return api_error(503, "unavailable", "the mount's client was restarted meanwhile", command);
    return sync_error(path, error);
}

}  // namespace

// sync(1) does not reach a FUSE file system.
int sync_mount(Call& call) {
    const std::string path = call["mounted"].text();
    Json result = {{"synced", true}};
    if (call["accept_loss"].flag()) {
        Json accepted;
        if (const int error = read_mount_json(path, kAcceptLossAttribute, &accepted); error != 0)
            return call.complain(acceptance_error(path, error));
        if (!call.as_json()) print(accepted_text(accepted));
        std::fflush(stdout);  // the sync may take long
        result.set("accepted", accepted);
    }
    if (const int error = sync_now(path); error != 0) return call.complain(sync_error(path, error));
    return call.tell({200, result}, [](const Json&) { return std::string(); });
}

}  // namespace lumeofs::cli
