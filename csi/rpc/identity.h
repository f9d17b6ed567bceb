// SPDX-License-Identifier: Apache-2.0
// The identity service, which the controller and the node plugin both offer.
#pragma once

#include "csi/rpc/server.h"

namespace lumeofs::csi {

inline constexpr const char* kDefaultDriverName = "csi.lumeofs";

// Fails if the name is not one that Kubernetes accepts.
Status add_identity(Server& server, const std::string& driver_name);

}  // namespace lumeofs::csi
