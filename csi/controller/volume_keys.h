// SPDX-License-Identifier: Apache-2.0
// The key of each volume, its Secret, and the nodes that may use it. Key and Secret are named like
// the volume. Blocking.
//
// A single-node volume is attached to one node at a time. Kubernetes also detaches it from a node
// that is merely unreachable, so the key is replaced before another node gets it. That ends the
// mounts of the earlier node.
#pragma once

#include "csi/controller/catalog.h"
#include "csi/controller/cluster.h"

namespace lumeofs::csi {

// These two need the volume's lock. The result is the path in a mount's source.
Result<std::string> issue_volume_key(const Operation& op, const VolumeRecord& volume);
Status revoke_volume_key(const Operation& op, const std::string& id);

struct Attachment {
    std::string volume, node;
    bool is_exclusive = false, is_read_only = false;
};
Status attach_volume(const Operation& op, const Attachment& wanted);
// An empty `node` means any.
Status detach_volume(const Operation& op, const std::string& id, const std::string& node);

// Rewrites the Secrets that `lumeofs key rotate` has outdated.
Status reissue_volume_keys(const Operation& op);

}  // namespace lumeofs::csi
