// SPDX-License-Identifier: Apache-2.0
// Checked forms of the requests for volumes. Pure.
#pragma once

#include "common/admin/json.h"
#include "csi/rpc/requests.h"

namespace lumeofs::csi {

using ClassParameters = StringMap;

// The parameters of a StorageClass, as values of lumeofs.* attributes. Empty: not given.
struct VolumeRules {
    static Result<VolumeRules> parse(const ClassParameters& parameters);

    std::string policy, inodes, trash;
    std::string apply_fs_group;  // for the volume's context instead
};

struct SizeRange {
    static Result<SizeRange> parse(const v1::CapacityRange& range);
    bool contains(uint64_t bytes) const { return bytes >= least && (most == 0 || bytes <= most); }
    // The size of a new volume. `source_bytes` is 0 for an empty one.
    Result<uint64_t> choose(uint64_t source_bytes) const;

    uint64_t least = 0, most = 0;  // 0: not given
};

struct VolumeSpec {
    static Result<VolumeSpec> parse(const v1::CreateVolumeRequest& request);
    // The fields that a repeated request must have too. Unset ones are omitted, so that a later
    // release can add more.
    Json identity() const;

    std::string name, id;
    std::string claim;  // NAMESPACE/NAME, if the provisioner passes it
    SizeRange size;
    VolumeRules rules;
    std::string source_snapshot, source_volume;
    bool is_read_only = true;
};

// A name that suits a directory, a key and a Secret is its own ID, like all that Kubernetes
// generates. Others are hashed.
Result<std::string> id_for_name(const std::string& name);
// Kubernetes adds such parameters itself.
inline bool is_kubernetes_parameter(std::string_view name) {
    return name.starts_with("csi.storage.k8s.io/");
}

}  // namespace lumeofs::csi
