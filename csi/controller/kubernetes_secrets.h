// SPDX-License-Identifier: Apache-2.0
// A SecretStore on the Secrets of one Kubernetes namespace, through libcurl.
#pragma once

#include "csi/controller/secret_store.h"

namespace lumeofs::csi {

struct KubernetesAccess {
    std::string url;          // https://HOST:PORT
    std::string credentials;  // a directory with `token` and `ca.crt`, read for each request
    std::string secret_namespace;
};

// Call it before any thread starts.
std::unique_ptr<SecretStore> kubernetes_secrets(const KubernetesAccess& access);

}  // namespace lumeofs::csi
