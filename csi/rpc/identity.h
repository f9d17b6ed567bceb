// SPDX-License-Identifier: Apache-2.0
// The identity service, which the controller and the node plugin both offer.
#pragma once

#include "csi/rpc/server.h"

namespace lumeofs::csi {

inline constexpr const char* kDefaultDriverName = "csi.lumeofs";

// Fails if the name is not one that Kubernetes accepts. While `is_active` is false, Probe answers
// "not ready", and the sidecars wait before they join their leader elections.
Status add_identity(
    Server& server, const std::string& driver_name, const std::function<bool()>& is_active = [] {
        return true;
    });
// For the kubelet's probes. It needs no cluster, since a restart would not end an outage.
Status check_responds(const std::string& socket);

}  // namespace lumeofs::csi
