// SPDX-License-Identifier: Apache-2.0
// Creation, expansion and deletion of volumes. A creation that fails for good is undone, because
// Kubernetes never deletes a volume that it was not given. Blocking.
#pragma once

#include "csi/controller/catalog.h"
#include "csi/controller/cluster.h"
#include "csi/controller/volume_spec.h"

namespace lumeofs::csi {

Result<VolumeRecord> create_volume(const Operation& op, const VolumeSpec& spec);
Status delete_volume(const Operation& op, const std::string& id);
// Returns the capacity, which never shrinks.
Result<uint64_t> expand_volume(const Operation& op, const std::string& id, const SizeRange& size);
// The bytes that new volumes with this policy could store together.
Result<uint64_t> free_capacity(const Operation& op, const std::string& policy);

}  // namespace lumeofs::csi
