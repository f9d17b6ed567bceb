// SPDX-License-Identifier: Apache-2.0
// The node's record of its mounts, in a directory on tmpfs that the plugin and the guard share.
//
// Each mount has a directory VOLUME+RANDOM, so a new one never meets the guards of an earlier one.
// It holds the guards' files (common/admin/shared_mount.h), the key, and mount.json with `source`,
// `path`, `options` and, optionally, `has_wider_mode`. No guard starts before these are complete.
// Other releases read them too.
// The modification time of mount.json is the mount's last use, and its flock protects a use.
// Thread-safe: all state is in the files.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "csi/node/mount_request.h"

namespace lumeofs::csi {

class StagedVolume {
public:
    static Result<StagedVolume> create(const std::string& state_dir,
                                       const std::string& id,
                                       const MountRequest& request,
                                       const std::string& key);
    static std::vector<StagedVolume> list(const std::string& state_dir);
    static std::optional<StagedVolume> find(const std::string& state_dir, const std::string& id);

    const std::string& directory() const { return directory_; }
    std::string id() const;
    MountRequest request() const;
    std::string key() const;
    std::vector<std::string> guard_arguments(const char* role) const;

    bool has_guard() const;  // in any container
    bool has_served() const;
    Status failure() const;  // of a first guard that has exited

    using Lock = std::shared_ptr<void>;  // unlocks with its last copy
    // Keeps all plugins from unmounting the volume as idle, and waits for one that is doing so.
    Result<Lock> use() const;
    void note_use() const;
    bool is_idle() const;
    Lock lock_if_idle() const;  // excludes use(); null if the volume is in use

    // Moves the record to a new directory, without the guards' files.
    Status renew();
    void remove() const;

private:
    explicit StagedVolume(std::string directory) : directory_(std::move(directory)) {}
    std::string read(const char* name) const;

    std::string directory_;
};

}  // namespace lumeofs::csi
