// SPDX-License-Identifier: Apache-2.0
// A SecretStore on the Secrets of one Kubernetes namespace.
#pragma once

#include "csi/controller/kubernetes_api.h"
#include "csi/controller/secret_store.h"

namespace lumeofs::csi {

std::unique_ptr<SecretStore> kubernetes_secrets(const KubernetesApi& api,
                                                const std::string& secret_namespace);

}  // namespace lumeofs::csi
