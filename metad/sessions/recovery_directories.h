// SPDX-License-Identifier: Apache-2.0
// The leader's register of recovery directories (common/wire/recovery.h), which `status` reads.
// Each has a directive with its parent as the node and its name as the word.
// single-thread: the metad loop.
#pragma once

#include <functional>
#include <vector>

#include "metad/sessions/state/clients.h"

namespace lumeofs::metad {

// Validates a Make with `recovery`, turns it into a mkdir that needs no write permission for the
// export's root, and registers the directory.
void register_recovery_directory(Clients& clients,
                                 wire::MutationT* mutation,
                                 const std::function<void(Status)>& done);

// Clears the caller's `recovers`, which exempts from quotas, unless the mutation stays inside the
// recovery directories of its session's export.
void confine_quota_exemption(Clients& clients, wire::MutationT* mutation);

std::vector<InodeId> recovery_directories_with_files(LeaderCore& leader);

}  // namespace lumeofs::metad
