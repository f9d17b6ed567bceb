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

#include "cli/format.h"
#include "cli/path_arguments.h"
#include "cli/transfer.h"
#include "common/base/cluster_id.h"
#include "common/base/words.h"

namespace lumeofs::cli {
namespace {

Status refuse_path(const std::string& why) { return Status(Errc::inval, why); }

Status status_of_answer(const ApiAnswer& answer) {
    if (answer.is_ok()) return ok_status();
    const Errc code = answer.status == 404   ? Errc::noent
                      : answer.status == 403 ? Errc::acces
                      : answer.status == 400 ? Errc::inval
                                             : Errc::unavailable;
    return Status(code, answer.error_text());
}

// With a manager's key, so do the paths of the admin API.
bool starts_at_export(const Arguments& typed, const Call& call) {
    return opens_session(typed) || (call.key() && call.key()->role == Role::client);
}

// Empty if the mount has none, or does not answer.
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

Result<std::string> required_attribute(const HostMount& mount, const char* name) {
    std::string value = mount_attribute(mount, name);
    if (!value.empty()) return value;
    return refuse_path(
        format("{} does not report its cluster and volume: {}", mount.point, std::strerror(errno)));
}

// The present name; empty if only the key tells it.
Result<std::string> volume_of_mount(const HostMount& mount, const Arguments& typed) {
    LFS_ASSIGN(const std::string group, required_attribute(mount, kVolumeAttribute));
    if (group == "0") return std::string(kDefaultVolume);
    Call call(typed.given, typed.metads);
    LFS_TRY(call.read_key());
    const ApiAnswer volumes = call.ask("GET /volumes");
    if (volumes.status == 403 && starts_at_export(typed, call)) {
        // The key cannot list volumes, so root_in_session() checks this name.
        LFS_ASSIGN(const Source source, parse_source(mount.source));
        return typed.given["volume"].is_null() ? source.volume : typed.given["volume"].text();
    }
    LFS_TRY(status_of_answer(volumes));
    for (const Json& volume : volumes.json["items"].items()) {
        if (volume["group"].text() == group) return volume["name"].text();
    }
    return refuse_path("the volume of " + mount.point + " no longer exists");
}

Status refuse_root(const HostMount& mount) {
    return refuse_path(mount.point +
                       " shows a snapshot, a deleted directory or one outside this key's export");
}

Result<std::string> root_in_session(const HostMount& mount, InodeId root, Call& call) {
    LFS_ASSIGN(Session* const fs, session_of(call));
    LFS_ASSIGN(const std::string group, required_attribute(mount, kVolumeAttribute));
    if (group != std::to_string(fs->volume_group()))
        return refuse_path(mount.point + " is in another volume, which --volume must name");
    Result<std::string> path = fs->path_of(root);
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
    if (starts_at_export(typed, call)) return root_in_session(mount, InodeId{root.st_ino}, call);
    const ApiAnswer found = call.ask(ApiRequest{"GET", "/file", {{"inode", root.st_ino}}});
    if (found.status != 404 && found.status != 400) LFS_TRY(status_of_answer(found));
    if (!found.json["file_name"].text().starts_with('/')) return refuse_root(mount);
    return found.json["file_name"].text();
}

Result<std::string> path_in_volume(const HostMount& mount,
                                   const std::string& path,
                                   const Arguments& typed) {
    LFS_ASSIGN(const std::string root, root_of_mount(mount, typed));
    std::string inside =
        (HostPath("/") / root / HostPath(path).lexically_relative(mount.point)).lexically_normal();
    if (inside.size() > 1 && inside.ends_with('/')) inside.pop_back();
    return inside;
}

Result<bool> is_mount_of_cluster(const HostMount& mount, Call& call) {
    LFS_ASSIGN(const Source source, parse_source(mount.source));
    if (names_a_metad_of(source, call)) return true;
    LFS_ASSIGN(const std::string id, required_attribute(mount, kClusterAttribute));
    LFS_TRY(call.read_key());
    if (call.key() && cluster_id_text(*call.key()) == id) return true;
    const ApiAnswer status = call.admin().ask_leader({"GET", "/cluster/status"});
    LFS_TRY(status_of_answer(status));
    return status.json["cluster"]["id"].text() == id;
}

}  // namespace

bool names_mount(const std::string& whose) {
    if (whose.contains('/') || whose == "." || whose == "..") return true;
    if (whose.empty() || whose == "metad" || parse_node_name(whose)) return false;
    std::error_code error;
    const std::string path = std::filesystem::absolute(whose, error);
    const std::vector<HostMount> table = read_mount_table();
    const HostMount* mount = error ? nullptr : lumeofs_mount_at(table, path);
    return mount != nullptr && mount->point == path;
}

bool names_a_metad_of(const Source& source, const Call& call) {
    return std::ranges::find_first_of(source.metads, call.metads()) != source.metads.end();
}

Result<Arguments> with_cluster_of(const HostMount& mount, Arguments typed) {
    LFS_ASSIGN(const Source source, parse_source(mount.source));
    Call usual(typed.given, typed.metads);
    const bool is_same = names_a_metad_of(source, usual);
    if (names_cluster(typed)) {
        LFS_ASSIGN(const bool is_named, is_mount_of_cluster(mount, usual));
        if (is_named) return typed;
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

Result<Arguments> translate_host_paths(const std::vector<HostMount>& table,
                                       const Arguments& typed,
                                       const std::map<std::string, std::string>& paths) {
    Arguments out = typed;
    const HostMount* chosen = nullptr;
    for (const auto& [key, path] : paths) {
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
        LFS_ASSIGN(std::string inside, path_in_volume(*mount, path, out));
        // To a file command, a final slash says that the path is a directory.
        if (opens_session(typed) && typed.given[key].text().ends_with('/') && inside != "/")
            inside += '/';
        out.given.set(key, inside).set("typed_" + key, typed.given[key]);
    }
    return out;
}

Status VolumeProbe::open() {
    LFS_TRY(call_.read_key());
    if (!starts_at_export(typed_, call_)) return ok_status();
    LFS_ASSIGN(session_, session_of(call_));
    return ok_status();
}

Result<uint64_t> VolumeProbe::inode_at(const std::string& path) {
    if (session_) {
        LFS_ASSIGN(const client::Attr attr, session_->find(path));
        return attr.ino.value;
    }
    const ApiAnswer found = call_.ask(ApiRequest{"GET", "/file", {{"path", path}}});
    LFS_TRY(status_of_answer(found));
    return found.json["inode"].number();
}

Result<bool> VolumeProbe::may_have(const std::string& path) {
    const Result<uint64_t> inode = inode_at(path);
    if (inode.code() == Errc::unavailable) return inode.status();
    if (inode.code() != Errc::noent) return true;
    if (!names_trash_entries(typed_)) return false;
    const ApiAnswer trash =
        call_.ask(ApiRequest{"GET", "/trash", {{"path", path}, {"limit", 1'000}}});
    return trash.is_ok() ? !trash.json["items"].items().empty() : trash.status != 404;
}

Result<bool> VolumeProbe::is_volume_of(const HostMount& mount) {
    LFS_ASSIGN(const std::string group, required_attribute(mount, kVolumeAttribute));
    if (session_) return group == std::to_string(session_->volume_group());
    LFS_ASSIGN(const std::string volume, volume_of_mount(mount, typed_));
    return volume == volume_name(typed_.given["volume"].text());
}

Result<Overlap> VolumeProbe::compare(const std::string& path,
                                     const HostMount& mount,
                                     const std::string& host_path) {
    LFS_ASSIGN(const bool is_cluster, is_mount_of_cluster(mount, call_));
    if (!is_cluster) return Overlap::other_cluster;
    LFS_ASSIGN(const bool is_volume, is_volume_of(mount));
    if (!is_volume) return Overlap::other_volume;
    LFS_ASSIGN(const std::string inside, path_in_volume(mount, host_path, typed_));
    // The names that both end with need not exist.
    HostPath one = without_final_slash(path), other = inside;
    while (one.has_filename() && one.filename() == other.filename()) {
        one = one.parent_path();
        other = other.parent_path();
    }
    if (one == other) return Overlap::same_file;
    const Result<uint64_t> first = inode_at(one), second = inode_at(other);
    return first && second && *first == *second ? Overlap::same_file : Overlap::other_file;
}

}  // namespace lumeofs::cli
