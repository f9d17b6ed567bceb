// SPDX-License-Identifier: Apache-2.0
// MountRequest: the mount that a NodeStageVolume call asks for. Pure.
#pragma once

#include <string>

#include "csi/rpc/requests.h"

namespace lumeofs::csi {

struct MountRequest {
    std::string source, path;
    std::string options;  // as after -o, without key_file
    bool operator==(const MountRequest&) const = default;
};

// Refuses the options that the driver must control. lumeofs-fuse checks the others.
Result<MountRequest> mount_request(const v1::NodeStageVolumeRequest& request,
                                   const std::string& path);
// The content of the key file; empty for a cluster without keys.
Result<std::string> volume_key(const v1::NodeStageVolumeRequest& request);
// The specification treats mount flags as sensitive.
std::string without_option_values(std::string message, const std::string& options);

}  // namespace lumeofs::csi
