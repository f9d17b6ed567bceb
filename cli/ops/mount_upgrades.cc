// SPDX-License-Identifier: Apache-2.0
// `lumeofs upgrade mount`: asks the clients of this host to replace themselves. The request goes
// through each mount, so it also reaches a client that runs in a container.
#include <linux/limits.h>
#include <sys/xattr.h>

#include <cerrno>
#include <cstring>
#include <set>
#include <string>
#include <vector>

#include "cli/ops/ops.h"
#include "cli/process.h"
#include "common/admin/figures.h"
#include "common/admin/mount_upgrade.h"
#include "common/env/mount_table.h"

namespace lumeofs::cli {
namespace {

// One for each client: bind mounts share theirs.
std::vector<std::string> mounts_of_this_host() {
    const std::vector<HostMount> table = read_mount_table();
    std::set<dev_t> devices;
    std::vector<std::string> points;
    for (const HostMount& mount : table) {
        const HostMount* visible = lumeofs_mount_at(table, mount.point);
        if (visible == &mount && devices.insert(mount.device).second) points.push_back(mount.point);
    }
    return points;
}

std::string why_not_asked(const std::string& path, int error) {
    if (error == EPERM || error == EACCES)
        return "only the user who mounted it may upgrade it, or root if it has allow_other";
    if (error != EOPNOTSUPP && error != ENODATA) return std::strerror(error);
    if (getxattr(path.c_str(), kStatsAttribute, nullptr, 0) < 0) return "it is not a LumeoFS mount";
    return "its release cannot be upgraded while mounted, and needs one last remount";
}

// As common/admin/mount_upgrade.h describes.
Json upgrade_one(const std::string& path, const std::string& options) {
    std::string answer(XATTR_SIZE_MAX, '\0');
    for (const std::string_view way : {kUpgradeByAdministrator, kUpgradeByOwner}) {
        const std::string name = std::string(way) + options;
        const ssize_t size = getxattr(path.c_str(), name.c_str(), answer.data(), answer.size());
        if (size >= 0) return Json::parse(answer.substr(0, static_cast<size_t>(size)));
        if (errno != ENODATA) break;  // the kernel's answer to a caller without the capability
    }
    return {{"error", why_not_asked(path, errno)}};
}

std::string upgrades_text(const Json& result) {
    std::string text;
    for (const Json& one : result["items"].items()) {
        text += printable(one["mount"].text());
        text += one["error"].is_null()
                    ? format(" runs {}, after a pause of {} ms\n",
                             one["release"].text(),
                             one["pause_ms"].number())
                    : format(" was not upgraded: {}\n", printable(one["error"].text()));
    }
    return text.empty() ? "this host has no LumeoFS mount\n" : text;
}

}  // namespace

int upgrade_mounts(Call& call) {
    const std::string options = call["options"].text();
    if (const size_t most = XATTR_NAME_MAX - kUpgradeByAdministrator.size();
        options.size() > most) {
        return call.complain(api_error(400,
                                       "bad_request",
                                       format("--options has more than {} bytes", most),
                                       "change them in several steps"));
    }
    const std::vector<std::string> paths =
        call["mounted"].is_null() ? mounts_of_this_host() : std::vector{call["mounted"].text()};
    std::vector<Json> results;
    bool is_good = true;
    for (const std::string& path : paths) {
        Json& result = results.emplace_back(upgrade_one(path, options));
        result.set("mount", path);
        is_good &= result["error"].is_null();
    }
    return call.tell(api_list(results), upgrades_text, is_good);
}

}  // namespace lumeofs::cli
