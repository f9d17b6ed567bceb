// SPDX-License-Identifier: Apache-2.0
#include "cli/path_walk.h"

#include <algorithm>
#include <deque>

namespace lumeofs::cli {
namespace {

constexpr int kHostLinksMax = 40;  // as in the kernel

bool is_remote_mount(const HostMount* mount) {
    constexpr std::string_view kTypes[] = {"nfs", "cifs", "smb", "ceph", "lustre", "9p", "fuse"};
    return mount != nullptr && std::ranges::any_of(kTypes, [mount](std::string_view type) {
               return mount->type.starts_with(type);
           });
}

// Moves `at` on by one name, and through the links that it names. Stops at a LumeoFS mount, which
// it returns; `at` then has the remaining names unresolved.
const HostMount* step_to_mount(const std::vector<HostMount>& table,
                               const HostPath& name,
                               bool reads_remote_links,
                               HostPath* at,
                               int* links) {
    const HostMount* mount = nullptr;
    for (std::deque<HostPath> names{name}; !names.empty();) {
        *at = without_final_slash((*at / names.front()).lexically_normal());
        names.pop_front();
        if (mount == nullptr) mount = lumeofs_mount_at(table, *at);
        if (mount != nullptr || *links == kHostLinksMax) continue;
        if (!reads_remote_links && is_remote_mount(mount_at(table, *at))) continue;
        std::error_code error;
        const HostPath target = std::filesystem::read_symlink(*at, error);
        if (error) continue;
        ++*links;
        *at = at->parent_path();
        names.insert(names.begin(), target.begin(), target.end());
    }
    return mount;
}

Status host_path_error(const HostPath& path, const std::error_code& error) {
    return Status(error == std::errc::permission_denied ? Errc::acces : Errc::inval,
                  path.string() + ": " + error.message());
}

}  // namespace

PathWalk walk_to_mount(const std::vector<HostMount>& table,
                       const HostPath& directory,
                       const HostPath& path,
                       bool reads_remote_links) {
    PathWalk walk;
    // Of nested mounts, the innermost counts.
    walk.mount = path.is_absolute() ? lumeofs_mount_at(table, path) : nullptr;
    if (walk.mount != nullptr) {
        walk.entry = walk.mount->point;
        walk.end = without_final_slash(path.lexically_normal());
        return walk;
    }
    walk.end = directory;
    int links = 0;
    for (const HostPath& name : without_final_slash(path)) {
        if (walk.mount != nullptr) {
            walk.end = without_final_slash((walk.end / name).lexically_normal());
            walk.ends_at_link = false;
            continue;
        }
        const int links_before = links;
        walk.entry /= name;
        walk.mount = step_to_mount(table, name, reads_remote_links, &walk.end, &links);
        walk.ends_at_link = walk.mount != nullptr && links != links_before;
    }
    return walk;
}

Result<std::string> canonical_host_path(const HostPath& path, bool follows_last) {
    std::error_code error;
    // weakly_canonical() would take "missing/.." for the directory above it.
    HostPath leading;
    for (const HostPath& name : path) {
        leading /= name;
        if (name == ".." && !std::filesystem::is_directory(leading, error))
            return host_path_error(leading, error);
    }
    const HostPath real =
        std::filesystem::weakly_canonical(follows_last ? path : path.parent_path(), error);
    if (error) return host_path_error(path, error);
    return without_final_slash(follows_last ? real : real / path.filename()).string();
}

std::optional<MissingMount> missing_mount_at(const HostPath& path) {
    constexpr std::string_view kSubdir = ",subdir=";
    std::optional<MissingMount> found;
    for (const HostMount& line : read_mount_table("/etc/fstab")) {
        if (line.type != kMountType && line.type != "lumeofs") continue;
        const std::string point = without_final_slash(HostPath(line.point).lexically_normal());
        Result<Source> source = parse_source(line.source);
        if (!source || !(path.string() + "/").starts_with(point + "/")) continue;
        if (found && found->point.size() > point.size()) continue;
        const std::string options = "," + line.options;
        if (const size_t at = options.find(kSubdir); at != options.npos) {
            const size_t from = at + kSubdir.size();
            source->path = options.substr(from, options.find(',', from) - from);
        }
        source->path =
            (HostPath("/") / source->path / path.lexically_relative(point)).lexically_normal();
        found = MissingMount{point, *source};
    }
    return found;
}

void trigger_automount(const HostPath& path) {
    std::error_code error;
    const std::vector<HostMount> table = read_mount_table();
    const HostPath directory = path.is_absolute() ? "/" : std::filesystem::current_path(error);
    const HostPath end = walk_to_mount(table, directory, path).end;
    const HostMount* mount = mount_at(table, end);
    if (mount != nullptr && mount->type == "autofs")
        (void)std::filesystem::status(end / ".", error);
}

}  // namespace lumeofs::cli
