// SPDX-License-Identifier: Apache-2.0
#include "cli/own_files.h"

#include <sys/stat.h>
#include <sys/xattr.h>

#include <algorithm>
#include <array>
#include <filesystem>

#include "cli/host_paths.h"
#include "cli/mount_channel.h"
#include "cli/ops/ops.h"
#include "cli/own_clone.h"
#include "cli/transfer.h"
#include "common/base/ids.h"
#include "common/base/inode_flags.h"
#include "common/env/mount_table.h"

namespace lumeofs::cli {
namespace {

// The last name of a trash entry may have been a symbolic link, or be one now.
Result<std::string> real_host_path(const std::string& given, bool keeps_last_name) {
    std::error_code error;
    std::filesystem::path path = std::filesystem::absolute(given, error);
    if (!path.has_filename()) path = path.parent_path();
    const std::filesystem::path name = path.filename();
    const bool keeps = keeps_last_name && name != "." && name != "..";
    if (!error) path = std::filesystem::weakly_canonical(keeps ? path.parent_path() : path, error);
    if (error) return Status(Errc::acces, "'" + given + "': " + error.message());
    if (keeps) path /= name;
    return (path.has_filename() ? path : path.parent_path()).string();
}

// Without a path: the working directory if it is in a mount, or else the home directory.
std::string default_own_path() {
    const Result<std::string> here = real_host_path(".", false);
    const char* home = std::getenv("HOME");
    const bool is_in_mount = here && lumeofs_mount_at(read_mount_table(), *here) != nullptr;
    return is_in_mount || home == nullptr ? "." : home;
}

const char* path_key(const Command& command) {
    return command.run == show_file ? "file" : "remote";
}

Result<std::shared_ptr<MountChannel>> open_own_channel(const Command& command, Json* given) {
    const char* key = path_key(command);
    if (command.run == show_file && parse_number((*given)[key].text()))
        return Status(Errc::inval,
                      "an inode number needs an administrator's key; give a path, such as ./" +
                          (*given)[key].text());
    const bool has_path = !(*given)[key].is_null();
    const bool of_trash =
        command.run == list_trash || command.run == restore_trash || command.run == list_versions;
    const std::string typed = has_path ? (*given)[key].text() : default_own_path();
    std::error_code error;
    const bool lists_directory =
        command.run == list_trash && std::filesystem::is_directory(typed, error);
    LFS_ASSIGN(const std::string path, real_host_path(typed, of_trash && !lists_directory));
    LFS_ASSIGN(auto channel, MountChannel::open(path));
    // A mount numbers snapshots and the trash beyond the groups of the metads.
    struct stat found = {};
    if ((command.run == show_file || command.run == show_policy) &&
        stat(path.c_str(), &found) == 0 && found.st_ino >= make_id(kLastGroup + 1, 0, 0))
        return Status(Errc::inval, path + " is not in the live tree, which alone has this detail");
    given->set(key, has_path || !of_trash ? path : channel->root());
    // The mount writes the file back before it answers this.
    if (command.run == show_file)
        getxattr(path.c_str(), std::string(kChunksName).c_str(), nullptr, 0);
    if ((*given)["to"].is_null()) return channel;
    LFS_ASSIGN(const std::string to, real_host_path((*given)["to"].text(), true));
    const std::vector<HostMount> table = read_mount_table();
    if (mount_at(table, to) != mount_at(table, path))
        return Status(Errc::inval, "--to must be in the same mount as " + path);
    given->set("to", to);
    return channel;
}

bool has_key_beyond_mounts(const Arguments& typed) {
    Call call(typed.given, typed.metads);
    if (!call.read_key().is_ok()) return false;
    const std::optional<auth::Token>& key = call.key();
    return key && right_of(key->role) >= Right::view;
}

// A mount's key can clone, and read policies if it is a manager's.
bool has_key_for_command(const Arguments& typed) {
    if (has_key_beyond_mounts(typed)) return true;
    Call call(typed.given, typed.metads);
    if (!call.read_key().is_ok() || !call.key()) return false;
    if (typed.command->run != show_policy) return typed.command->run == clone_file;
    // The key is checked before the missing path.
    return call.ask(ApiRequest{"GET", "/policy"}).status != 403;
}

// The mount may be of another cluster than the default one, and then has its own key.
bool lacks_key(const Arguments& typed) {
    if (has_key_beyond_mounts(typed)) return false;
    const Json named = typed.given[path_key(*typed.command)];
    const std::string given = named.is_null() ? default_own_path() : named.text();
    const Result<std::string> real = real_host_path(given, false);
    std::error_code error;
    const std::string path = real ? *real : std::filesystem::absolute(given, error).string();
    const auto channel = MountChannel::open(path);
    if (channel && !(*channel)->ask({"GET", "/mount"}).json["authenticated"].flag()) return false;
    const std::vector<HostMount> table = read_mount_table();
    const HostMount* mount = lumeofs_mount_at(table, path);
    if (mount == nullptr) return false;
    const Result<Arguments> directed = with_cluster_of(*mount, typed);
    // A mount without a readable directory cannot say whether its cluster needs a key.
    if (!channel) return directed && !Call(directed->given, directed->metads).read_key().is_ok();
    return !directed || !has_key_for_command(*directed);
}

}  // namespace

std::optional<int> run_for_own_files(const Arguments& typed) {
    if (!std::string_view(typed.command->takes).contains("--mine")) return std::nullopt;
    const bool bypasses_mount =
        std::ranges::any_of(std::array{"metads", "dir", "key", "volume", "from_root"},
                            [&typed](const char* key) { return !typed.given[key].is_null(); });
    if (!typed.given["mine"].flag() && (bypasses_mount || !lacks_key(typed))) return std::nullopt;
    Call as_typed(typed.given, typed.metads);
    if (bypasses_mount) {
        return as_typed.complain(
            api_error(400,
                      "bad_request",
                      "--mine works through a mount, without --metads, --dir, --key, --volume or "
                      "--from-root"));
    }
    if (typed.command->run == clone_file) return clone_through_mount(as_typed);
    Json given = typed.given;
    const auto channel = open_own_channel(*typed.command, &given);
    Call call(given, typed.metads);
    if (!channel) return call.complain(api_error(channel.status()));
    call.through_mount = [&channel](const ApiRequest& request) { return (*channel)->ask(request); };
    return typed.command->run(call);
}

}  // namespace lumeofs::cli
