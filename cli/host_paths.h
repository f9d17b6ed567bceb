// SPDX-License-Identifier: Apache-2.0
// Translates paths that lie in a mount into paths of the file system, and directs a command to
// that mount's cluster and volume.
//
// A mount is identified by the numbers of its volume and of its root inode, because the names in
// its source may have been given to others since. If in doubt, the result is Errc::inval.
// Blocking; single-thread: main.
#pragma once

#include <map>

#include "cli/arguments.h"
#include "cli/sessions.h"
#include "common/config/addresses.h"
#include "common/env/mount_table.h"

namespace lumeofs::cli {

// Whether the operand WHOSE is a path, and not a node. It accesses no file system.
bool names_mount(const std::string& whose);
bool names_a_metad_of(const Source& source, const Call& call);
// Chooses the servers and the key of the cluster that is mounted.
Result<Arguments> with_cluster_of(const HostMount& mount, Arguments typed);
// The same, and its volume.
Result<Arguments> directed_to(const HostMount& mount, const Arguments& typed);
// `paths`: canonical paths on this host, by the key of their argument.
// The original of a translated argument KEY is kept as "typed_KEY".
Result<Arguments> translate_host_paths(const std::vector<HostMount>& table,
                                       const Arguments& typed,
                                       const std::map<std::string, std::string>& paths);

enum class Overlap : uint8_t { same_file, other_file, other_volume, other_cluster };

// Looks up paths from the root, in the volume and with the key that a command would use.
class VolumeProbe {
public:
    explicit VolumeProbe(const Arguments& typed)
        : typed_(typed), call_(typed.given, typed.metads) {}

    Status open();
    // False only if the path is known to be absent; for a trash command, from the trash too.
    Result<bool> may_have(const std::string& path);
    // Compares `path` with the canonical `host_path`, which is in `mount`.
    Result<Overlap> compare(const std::string& path,
                            const HostMount& mount,
                            const std::string& host_path);

private:
    Result<uint64_t> inode_at(const std::string& path);
    Result<bool> is_volume_of(const HostMount& mount);

    const Arguments typed_;
    Call call_;
    Session* session_ = nullptr;  // null: the admin API is asked
};

}  // namespace lumeofs::cli
