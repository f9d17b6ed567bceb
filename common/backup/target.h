// SPDX-License-Identifier: Apache-2.0
// Checks that a backup directory would survive the loss of the cluster. Blocking; thread-safe.
#pragma once

#include <functional>
#include <string>

#include "common/base/result.h"
#include "common/env/encryption_gate.h"

namespace lumeofs::backup {

// Errc::inval if `dir`, which need not exist, is on a mount of the cluster with this ID. A mount
// of an earlier release does not name its cluster, and counts as this one.
// A metad also gives its `encryption`, which the directory must pass.
Status check_target(const std::string& dir,
                    const std::function<std::string()>& cluster_id,
                    EncryptionGate* encryption = nullptr);

}  // namespace lumeofs::backup
