// SPDX-License-Identifier: Apache-2.0
// Static volumes: an administrator has written their PersistentVolumes, and the controller keeps no
// record of them.
#pragma once

#include "csi/controller/kubernetes_api.h"
#include "csi/rpc/requests.h"

namespace lumeofs::csi {

bool is_static_volume(const StringMap& context);

// Reads a volume's context from its PersistentVolume, for requests that lack it. Blocking.
struct PersistentVolumes {
    // Errc::noent if no PersistentVolume of the driver has this handle.
    Result<StringMap> context_of(const std::string& handle) const;

    KubernetesApi api;
    std::string driver;
};

}  // namespace lumeofs::csi
