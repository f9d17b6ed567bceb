// SPDX-License-Identifier: Apache-2.0
// Refuses a policy that names a storage class without disks. Only the leader knows the disks, so
// apply cannot check this. single-thread: the metad loop.
#pragma once

#include "metad/chunks/state/chunkds.h"

namespace lumeofs::metad {

// Ok for all other mutations.
Status check_policy_classes(const Chunkds& chunkds, const wire::MutationT& mutation);

}  // namespace lumeofs::metad
