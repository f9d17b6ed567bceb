// SPDX-License-Identifier: Apache-2.0
// The CSI messages, and the checks that the controller and node services share. Pure.
#pragma once

#include <csi.pb.h>

#include <string_view>

#include "common/base/result.h"

namespace lumeofs::csi {

namespace v1 = ::csi::v1;
using StringMap = google::protobuf::Map<std::string, std::string>;

// Keys of a volume's context.
inline constexpr const char* kSourceKey = "source";              // the mount's source
inline constexpr const char* kReadOnlyKey = "readOnly";          // "true": it shows a snapshot
inline constexpr const char* kProvisionedKey = "provisioned";    // absent from a static volume
inline constexpr const char* kApplyFsGroupKey = "applyFsGroup";  // also a class's parameter
// Keys of the publish context. The node's capability does not tell these: the attacher passes the
// widest of a volume's access modes, but the kubelet only the first.
inline constexpr const char* kSharedKey = "shared";      // "true": other nodes may mount the volume
inline constexpr const char* kWritableKey = "writable";  // "true": it is ReadWriteMany
// The entry of a Secret that holds a volume's key.
inline constexpr const char* kSecretKey = "key";

// The errors are Errc::inval. `field` names the value in them.
// An ID has 1 to 128 letters, digits and ._-@, and does not start with a dot: it suits a file name.
Status check_id(std::string_view field, std::string_view id);
// An absent capability is an error too. Mount flags are not checked.
Status check_capability(const v1::VolumeCapability& capability);
// `true` or `false`, in any case.
Result<bool> parse_boolean(std::string_view field, std::string_view text);

std::string map_value(const StringMap& map, const std::string& key);  // "" if it is absent
bool is_single_node(const v1::VolumeCapability& capability);
bool is_read_only(const v1::VolumeCapability& capability);

}  // namespace lumeofs::csi
