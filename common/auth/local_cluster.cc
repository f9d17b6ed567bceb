// SPDX-License-Identifier: Apache-2.0
#include "common/auth/local_cluster.h"

#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>

namespace lumeofs::auth {
namespace {

std::string link_of_metad(const std::string& address) {
    struct stat network = {};
    stat("/proc/self/ns/net", &network);
    const std::string port = address.substr(address.rfind(':') + 1);
    return fmt::format("/tmp/lumeofs-dev.{}.{}.{}", geteuid(), network.st_ino, port);
}

bool belongs_to_caller(const std::string& path) {
    struct stat info = {};
    return lstat(path.c_str(), &info) == 0 && info.st_uid == geteuid();
}

// "" if there is none.
std::string registered_directory(const std::string& link) {
    std::error_code error;
    return belongs_to_caller(link) ? std::filesystem::read_symlink(link, error).string() : "";
}

}  // namespace

Status register_local_cluster(const std::vector<std::string>& metads, const std::string& dir) {
    for (const std::string& metad : metads) {
        const std::string link = link_of_metad(metad);
        if (registered_directory(link) == dir) continue;
        unlink(link.c_str());
        std::error_code error;
        std::filesystem::create_symlink(dir, link, error);
        if (error) return Status(Errc::io, "cannot create " + link + ": " + error.message());
    }
    return ok_status();
}

void unregister_local_cluster(const std::vector<std::string>& metads, const std::string& dir) {
    for (const std::string& metad : metads) {
        const std::string link = link_of_metad(metad);
        if (registered_directory(link) == dir) unlink(link.c_str());
    }
}

std::string local_cluster_key(const std::vector<std::string>& metads, std::string_view name) {
    for (const std::string& metad : metads) {
        const std::string dir = registered_directory(link_of_metad(metad));
        std::string file = fmt::format("{}/{}", dir, name);
        if (!dir.empty() && belongs_to_caller(file)) return file;
    }
    return "";
}

}  // namespace lumeofs::auth
