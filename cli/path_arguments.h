// SPDX-License-Identifier: Apache-2.0
// The paths of a command line, and what the command does to them. A command that is not listed
// here counts as one that changes files. Pure.
#pragma once

#include <filesystem>

#include "cli/arguments.h"

namespace lumeofs::cli {

using HostPath = std::filesystem::path;

enum class PathEffect : uint8_t {
    reads,
    downloads,  // it overwrites local files with what it reads
    changes,
    destroys,  // a whole tree loses its files, contents or owners
};

PathEffect effect_of(const Arguments& typed);
// The keys of the arguments that are paths in the live file system. An omitted one stands for the
// working directory if that is in a mount.
std::vector<std::string> path_arguments(const Arguments& typed);
// It has no path, and covers the volume of the working directory.
bool lists_volume(const Arguments& typed);
// The paths of these commands start at the export of their key; those of the admin API do not.
bool opens_session(const Arguments& typed);
bool names_trash_entries(const Arguments& typed);
bool acts_on_links(const Arguments& typed);  // instead of following the last name
bool creates_path(const Arguments& typed, const std::string& key);
bool names_cluster(const Arguments& typed);

std::string volume_name(const std::string& named);  // "" is the default volume
HostPath without_final_slash(const HostPath& path);

}  // namespace lumeofs::cli
