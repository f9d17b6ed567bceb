// SPDX-License-Identifier: Apache-2.0
// How a program finds its key for a cluster of `lumeofs dev up`, given only a metad's address.
//
// While that cluster is up, each of its metads has a symbolic link to the cluster's directory:
//
//     /tmp/lumeofs-dev.UID.NETWORK_NAMESPACE.PORT
//
// The place depends on no environment variable, since mount(8) passes none on. A link and a key
// file count only if they belong to the caller. Blocking; thread-safe.
#pragma once

#include <string>
#include <vector>

#include "common/base/status.h"

namespace lumeofs::auth {

// `metads`: HOST:PORT on loopback.
Status register_local_cluster(const std::vector<std::string>& metads, const std::string& dir);
void unregister_local_cluster(const std::vector<std::string>& metads, const std::string& dir);
// The path of the file `name` in the cluster's directory; "" if there is none.
std::string local_cluster_key(const std::vector<std::string>& metads, std::string_view name);

}  // namespace lumeofs::auth
