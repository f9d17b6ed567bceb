// SPDX-License-Identifier: Apache-2.0
// A pod's fsGroup: the group owns every file, can read and write it, and is inherited by new ones.
//
// The root changes last, once the rest is durable. A root that is right therefore saves the walk,
// and an interrupted walk is repeated. Pods may change the tree meanwhile, so files are changed
// through descriptors and no symbolic link is followed. Blocking; thread-safe.
#pragma once

#include <sys/types.h>

#include <optional>
#include <string>

#include "common/base/result.h"

namespace lumeofs::csi {

Result<std::optional<gid_t>> parse_volume_group(const std::string& text);  // "": none
Status set_volume_group(const std::string& root, gid_t group);

}  // namespace lumeofs::csi
