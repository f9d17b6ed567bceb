// SPDX-License-Identifier: Apache-2.0
#include "cli/dev_files.h"

#include <sys/stat.h>
#include <unistd.h>

#include <cstring>
#include <filesystem>
#include <set>

#include "cli/process.h"
#include "common/admin/json.h"
#include "common/config/relaxed_json.h"
#include "common/env/daemon.h"
#include "common/env/whole_file.h"

namespace lumeofs::cli {
namespace {

// Null if the daemon would refuse the file too.
Json stored_config(const DevDaemon& daemon) {
    const Result<std::string> text = read_whole_file(daemon.config_file);
    const Result<std::string> strict = to_strict_json(text ? *text : "");
    return strict ? Json::parse(*strict) : Json();
}

// Without the mount point.
std::set<std::string> paths_of_cluster(const std::string& dir, const DevShape& shape) {
    std::set<std::string> paths;
    for (const DevDaemon& daemon : daemons_of(dir, shape)) {
        for (const char* ending :
             {"", ".json", ".json.history", ".disks", ".log", ".pid", ".key", ".key.used"})
            paths.insert(daemon.data_dir + ending);
    }
    for (const char* name : {"admin.key",
                             "cluster.json",
                             "daemons.json",
                             "lock",
                             "mount.key",
                             "mount.log",
                             "mount.pid",
                             "mount.status",
                             "s3.env",
                             "s3.key",
                             "s3.log",
                             "s3.pid",
                             "umount.log"})
        paths.insert(dir + "/" + name);
    return paths;
}

bool has_other_use(const std::string& dir, const DevShape& shape) {
    struct stat info = {};
    if (stat(dir.c_str(), &info) != 0 || info.st_uid != geteuid() || (info.st_mode & S_ISVTX) != 0)
        return true;
    if (dir == default_dev_dir()) return false;
    const std::set<std::string> own = paths_of_cluster(dir, shape);
    std::error_code error;
    for (std::filesystem::directory_iterator entry(dir, error), end; !error && entry != end;
         entry.increment(error)) {
        if (entry->path() != shape.mount && !own.contains(entry->path())) return true;
    }
    return static_cast<bool>(error);
}

Status close_to_others(const std::string& path) {
    struct stat info = {};
    if (lstat(path.c_str(), &info) != 0 || S_ISLNK(info.st_mode) || (info.st_mode & 077) == 0 ||
        chmod(path.c_str(), info.st_mode & 0700) == 0)
        return ok_status();
    return Status(Errc::perm, "cannot make " + path + " private: " + std::strerror(errno));
}

}  // namespace

bool has_auth_section(const DevDaemon& daemon) { return !stored_config(daemon)["auth"].is_null(); }

Status write_dev_files(const std::string& dir, const DevShape& shape) {
    // The remains of a failed start do not count.
    const bool fresh = load_shape(dir).code() == Errc::noent;
    for (const DevDaemon& daemon : daemons_of(dir, shape)) {
        LFS_TRY(make_directories(daemon.data_dir));
        std::string config = daemon.config;
        if (!fresh && std::filesystem::exists(daemon.config_file)) {
            Json stored = stored_config(daemon);  // with what people have changed
            const Json auth = Json::parse(daemon.config)["auth"];
            if (!stored.is_object() || !stored["auth"].is_null() || auth.is_null()) continue;
            config = stored.set("auth", auth).indented() + "\n";
        }
        if (!write_whole_file(daemon.config_file, config))
            return Status(Errc::io, "cannot write " + daemon.config_file);
    }
    if (!shape.embedded &&
        !write_whole_file(dir + "/daemons.json", manifest_text(own_path(), dir, shape)))
        return Status(Errc::io, "cannot write " + dir + "/daemons.json");
    return store_shape(dir, shape);
}

Status make_dev_files_private(const std::string& dir, const DevShape& shape) {
    // With a final slash, a link to the directory is followed.
    if (!has_other_use(dir, shape)) LFS_TRY(close_to_others(dir + "/"));
    for (const std::string& path : paths_of_cluster(dir, shape)) LFS_TRY(close_to_others(path));
    return ok_status();
}

void remove_dev_files(const std::string& dir, const DevShape& shape) {
    std::error_code error;
    for (const DevDaemon& daemon : daemons_of(dir, shape))
        std::filesystem::remove_all(daemon.data_dir, error);
    for (const std::string& path : paths_of_cluster(dir, shape))
        std::filesystem::remove(path, error);
    std::filesystem::remove(shape.mount, error);
    std::filesystem::remove(dir, error);  // stays if something else is in it
}

}  // namespace lumeofs::cli
