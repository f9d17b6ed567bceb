// SPDX-License-Identifier: Apache-2.0
// MountRequest: the mount that a NodeStageVolume call asks for, and other attributes of a volume.
// Pure.
#pragma once

#include <string>

#include "csi/rpc/requests.h"

namespace lumeofs::csi {

struct MountRequest {
    std::string source, path;
    std::string options;  // as after -o, without key_file
    // The kubelet passes ReadOnlyMany, but a later access mode of the volume allows writing.
    bool has_wider_mode = false;
    bool operator==(const MountRequest&) const = default;
};

// Refuses the options that the driver must control. lumeofs-fuse checks the others.
Result<MountRequest> mount_request(const v1::NodeStageVolumeRequest& request,
                                   const std::string& path);
// Whether pods that ask for `wanted` can use `staged`: it has the same source, and agrees on `ro`
// and `sole_writer`.
bool is_compatible(const MountRequest& staged, const MountRequest& wanted);
// The content of the key file; empty without a Secret.
Result<std::string> volume_key(const StringMap& secrets);
// By default, only a volume that the driver has created is given to a pod's fsGroup.
Result<bool> applies_fs_group(const StringMap& volume_context);
// The specification treats mount flags as sensitive.
std::string without_option_values(std::string message, const std::string& options);

}  // namespace lumeofs::csi
