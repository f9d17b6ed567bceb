// SPDX-License-Identifier: Apache-2.0
#include "cli/host_paths.h"

#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <filesystem>

#include "cli/file_tree.h"
#include "cli/format.h"
#include "cli/ops/ops.h"
#include "cli/process.h"
#include "cli/transfer.h"
#include "client/remote/remote_fs.h"
#include "common/base/cluster_id.h"
#include "common/config/addresses.h"
#include "common/env/mount_table.h"

namespace lumeofs::cli {
namespace {

using HostPath = std::filesystem::path;

Status refuse_path(const std::string& why) {
    return Status(Errc::inval, why + "; give the path from the root of the file system");
}

Status status_of_answer(const ApiAnswer& answer) {
    if (answer.is_ok()) return ok_status();
    const Errc code = answer.status == 404   ? Errc::noent
                      : answer.status == 403 ? Errc::acces
                                             : Errc::unavailable;
    return Status(code, answer.error_text());
}

// In a mount, `ls` must show the files that `rm` would delete.
bool defaults_to_working_directory(const Arguments& typed) {
    const auto is_omitted = [&typed](const char* key) { return typed.given[key].is_null(); };
    return (typed.command->run == list_directory || typed.command->run == upload ||
            typed.command->run == show_largest) &&
           std::ranges::all_of(std::array{"remote", "metads", "dir", "volume"}, is_omitted);
}

// Without a path, these list a whole volume.
bool lists_volume(const Arguments& typed) {
    const auto is_omitted = [&typed](const char* key) { return typed.given[key].is_null(); };
    const auto runs = {list_trash, list_quotas, list_snapshots, list_jobs, cancel_job};
    return std::ranges::count(runs, typed.command->run) != 0 &&
           std::ranges::all_of(std::array{"remote", "metads", "dir"}, is_omitted);
}

// The arguments that are paths in the live file system.
std::vector<std::string> path_arguments(const Arguments& typed) {
    std::vector<std::string> keys;
    if (typed.command->name == "backup extract") return keys;
    if (defaults_to_working_directory(typed)) keys.emplace_back("remote");
    for (const std::string_view key : {"remote", "clone", "export", "to", "file", "locked"}) {
        const std::string value = typed.given[key].text();
        const bool is_inode =
            (key == "file" || key == "locked") &&
            parse_number(value.substr(key == "locked" && value.starts_with("inode ") ? 6 : 0));
        const bool is_local = (key == "file" && !typed.given["remote"].is_null()) ||
                              (key == "to" && typed.command->name != "trash restore");
        if (!value.empty() && !is_inode && !is_local) keys.emplace_back(key);
    }
    return keys;
}

// The paths of these commands start at the export of their key; those of the admin API do not.
bool opens_session(const Arguments& typed) {
    const auto runs = {
        upload, download, list_directory, print_file, clone_file, remove_file, change_owner};
    return std::ranges::count(runs, typed.command->run) != 0 ||
           (typed.command->name == "verify" && !typed.given["remote"].is_null());
}

bool names_trash_entries(const Arguments& typed) {
    return typed.command->name.starts_with("trash") && typed.command->name != "trash time";
}

// Empty if the mount is of an older release.
std::string mount_attribute(const HostMount& mount, const char* name) {
    std::array<char, 16'384> value{};
    const ssize_t size = getxattr(mount.point.c_str(), name, value.data(), value.size());
    return {value.data(), static_cast<size_t>(std::max<ssize_t>(size, 0))};
}

std::string key_file_of_mount(const HostMount& mount) {
    constexpr std::string_view kOption = "\nkey_file=";
    const std::string options = "\n" + mount_attribute(mount, "system.lumeofs.options");
    const size_t at = options.find(kOption);
    if (at == options.npos) return "";
    const size_t from = at + kOption.size();
    const std::string file = options.substr(from, options.find('\n', from) - from);
    return file == "none" || access(file.c_str(), R_OK) == 0 ? file : "";
}

// The present name; empty if only the key tells it.
Result<std::string> volume_of_mount(const HostMount& mount, const Arguments& typed) {
    const std::string group = mount_attribute(mount, kVolumeAttribute);
    if (group == "0") return std::string(kDefaultVolume);
    LFS_ASSIGN(const Source source, parse_source(mount.source));
    // Without the number, or with a key that cannot list volumes, root_in_session() checks this.
    std::string presumed =
        typed.given["volume"].is_null() ? source.volume : typed.given["volume"].text();
    if (group.empty()) return presumed;
    Call call(typed.given, typed.metads);
    LFS_TRY(call.read_key());
    const ApiAnswer volumes = call.ask("GET /volumes");
    if (volumes.status == 403 && opens_session(typed)) return presumed;
    LFS_TRY(status_of_answer(volumes));
    for (const Json& volume : volumes.json["items"].items()) {
        if (volume["group"].text() == group) return volume["name"].text();
    }
    return refuse_path("the volume of " + mount.point + " no longer exists");
}

Result<Arguments> directed_to(const HostMount& mount, const Arguments& typed) {
    LFS_ASSIGN(Arguments out, with_cluster_of(mount, typed));
    LFS_ASSIGN(const std::string volume, volume_of_mount(mount, out));
    if (const std::string named = out.given["volume"].text(); !named.empty() && named != volume)
        return refuse_path(format("{} is in the volume {}, not {}", mount.point, volume, named));
    // A token without a volume would be valid for all of them.
    if (!out.given["export"].is_null()) out.given.set("volume", kDefaultVolume);
    if (!volume.empty() && volume != kDefaultVolume) out.given.set("volume", volume);
    return out;
}

Status refuse_root(const HostMount& mount) {
    return refuse_path(mount.point +
                       " shows a snapshot, a deleted directory or one outside this key's export");
}

// A mount of an older release does not report its volume, and is recognised by its root's ctime.
Result<std::string> root_in_session(const HostMount& mount, InodeId root, Call& call) {
    client::RemoteFs fs(call.key());
    LFS_TRY(open_session(call, fs));
    Result<std::string> path = fs.path_of(root);
    const std::string group = mount_attribute(mount, kVolumeAttribute);
    if (group.empty()) {
        const Result<client::Attr> there = path ? fs.find(*path) : path.status();
        const Result<TreeEntry> here = local_tree()->find(mount.point, true);
        if (!there || !here || there->ctime_ns != here->attr.ctime_ns)
            return refuse_path(mount.point + " runs an older release, and its volume is uncertain");
    } else if (group != std::to_string(fs.volume_group())) {
        return refuse_path(mount.point + " is in another volume, which --volume must name");
    }
    if (!path) return refuse_root(mount);
    return path;
}

// The path in the file system of the directory that is mounted.
Result<std::string> root_of_mount(const HostMount& mount, const Arguments& typed) {
    struct stat root = {};
    if (stat(mount.point.c_str(), &root) != 0)
        return refuse_path(mount.point + ": " + std::strerror(errno));
    if (root.st_dev != mount.device)
        return refuse_path(mount.point + " is covered by another mount");
    if (!mount_attribute(mount, kSnapshotMountAttribute).empty()) return refuse_root(mount);
    Call call(typed.given, typed.metads);
    LFS_TRY(call.read_key());
    if (opens_session(typed)) return root_in_session(mount, InodeId{root.st_ino}, call);
    if (mount_attribute(mount, kVolumeAttribute).empty())
        LFS_TRY(root_in_session(mount, InodeId{root.st_ino}, call));
    const ApiAnswer found = call.ask(ApiRequest{"GET", "/file", {{"inode", root.st_ino}}});
    if (found.status != 404 && found.status != 400) LFS_TRY(status_of_answer(found));
    if (!found.json["file_name"].text().starts_with('/')) return refuse_root(mount);
    return found.json["file_name"].text();
}

// Whether an absolute path under the mount point is also one of the file system. This depends on
// the mount point and not on the file, so that a repeated `rm` cannot reach a second file.
Result<bool> is_file_system_path(const HostMount& mount, Arguments typed, const std::string& key) {
    const std::string path = typed.given[key].text();
    if (Call(typed.given, typed.metads).is_cluster_guessed()) {
        LFS_ASSIGN(typed, with_cluster_of(mount, typed));
    }
    const bool creates_it =
        path == mount.point && (key == "clone" || key == "to" || typed.command->run == upload);
    const std::string probe = creates_it ? HostPath(path).parent_path().string() : mount.point;
    Call call(typed.given, typed.metads);
    LFS_TRY(call.read_key());
    if (opens_session(typed)) {
        client::RemoteFs fs(call.key());
        LFS_TRY(open_session(call, fs));
        return fs.find(probe).code() != Errc::noent;
    }
    const ApiAnswer found = call.ask(ApiRequest{"GET", "/file", {{"path", probe}}});
    if (found.status != 404 || !names_trash_entries(typed)) return found.status != 404;
    const ApiAnswer trash =
        call.ask(ApiRequest{"GET", "/trash", {{"path", probe}, {"limit", 1'000}}});
    return trash.is_ok() ? !trash.json["items"].items().empty() : trash.status != 404;
}

// The argument as an absolute path on this host; empty if it is a path of the file system.
Result<std::string> as_host_path(const std::vector<HostMount>& table,
                                 const Arguments& typed,
                                 const std::string& key) {
    HostPath path = typed.given[key].text();
    std::error_code error;
    if (path.is_absolute()) {
        const HostMount* mount = lumeofs_mount_at(table, path);
        if (mount == nullptr) return std::string();
        LFS_ASSIGN(const bool is_inside, is_file_system_path(*mount, typed, key));
        if (is_inside) return std::string();
    } else {
        const HostPath directory = std::filesystem::current_path(error);
        if (!error && lumeofs_mount_at(table, directory) == nullptr) return std::string();
        if (error || !std::filesystem::equivalent(".", directory, error))
            return refuse_path("the working directory was moved or deleted, or is inaccessible");
        path = directory / path;
    }
    if (!path.has_filename()) path = path.parent_path();
    const bool means_link = (typed.command->run == remove_file ||
                             typed.command->run == change_owner || names_trash_entries(typed)) &&
                            path.filename() != "." && path.filename() != "..";
    if (!means_link && typed.command->run == remove_file && typed.given["recursive"].flag())
        return refuse_path(". and .. cannot be removed");
    const HostPath real =
        std::filesystem::weakly_canonical(means_link ? path.parent_path() : path, error);
    if (error) return refuse_path(path.string() + ": " + error.message());
    return (means_link ? real / path.filename() : real).string();
}

}  // namespace

Result<Arguments> with_cluster_of(const HostMount& mount, Arguments typed) {
    LFS_ASSIGN(const Source source, parse_source(mount.source));
    Call usual(typed.given, typed.metads);
    const auto is_known = [&usual](const std::string& address) {
        return std::ranges::count(usual.metads(), address) != 0;
    };
    const bool is_same = std::ranges::any_of(source.metads, is_known);
    if (!typed.given["metads"].is_null() || !typed.given["dir"].is_null()) {
        if (is_same) return typed;
        LFS_TRY(usual.read_key());
        const ApiAnswer status = usual.admin().ask_leader({"GET", "/cluster/status"});
        LFS_TRY(status_of_answer(status));
        if (status.json["cluster"]["id"].text() == mount_attribute(mount, kClusterAttribute))
            return typed;
        return refuse_path(mount.point + " is not a mount of the cluster that you named");
    }
    if (!is_same) typed.metads = source.metads;
    if (!typed.given["key"].is_null() || std::getenv("LUMEOFS_KEY_FILE") != nullptr) return typed;
    Call direct(typed.given, typed.metads);
    const bool has_key = direct.read_key().is_ok() && direct.key();
    const std::string own = key_file_of_mount(mount);
    if (!own.empty() && (!has_key || (!is_same && (opens_session(typed) || own == "none"))))
        typed.given.set("key", own);
    return typed;
}

Result<Arguments> resolve_host_paths(const Arguments& typed) {
    const std::vector<std::string> keys = path_arguments(typed);
    if (keys.empty() && !lists_volume(typed)) return typed;
    const std::vector<HostMount> table = read_mount_table();
    if (keys.empty()) {
        std::error_code error;
        const HostPath directory = std::filesystem::current_path(error);
        const HostMount* here = error ? nullptr : lumeofs_mount_at(table, directory);
        if (here == nullptr) return typed;
        return typed.given["volume"].is_null() ? directed_to(*here, typed)
                                               : with_cluster_of(*here, typed);
    }
    Arguments out = typed;
    const HostMount* chosen = nullptr;
    for (const std::string& key : keys) {
        LFS_ASSIGN(const std::string path, as_host_path(table, typed, key));
        if (path.empty()) continue;
        const HostMount* mount = lumeofs_mount_at(table, path);
        if (mount == nullptr) return refuse_path(path + " is not in a LumeoFS mount");
        if (path == mount->point && typed.command->run == remove_file &&
            typed.given["recursive"].flag())
            return refuse_path(path + " is a mount point, and cannot be removed");
        if (chosen == nullptr) {
            LFS_ASSIGN(out, directed_to(*mount, typed));
            chosen = mount;
        }
        if (chosen->device != mount->device)
            return refuse_path("the paths are in different mounts");
        LFS_ASSIGN(const std::string root, root_of_mount(*mount, out));
        std::string inside =
            (HostPath("/") / root / HostPath(path).lexically_relative(mount->point))
                .lexically_normal();
        if (inside.size() > 1 && inside.ends_with('/')) inside.pop_back();
        out.given.set(key, inside).set("typed_" + key, typed.given[key]);
    }
    return out;
}

}  // namespace lumeofs::cli
