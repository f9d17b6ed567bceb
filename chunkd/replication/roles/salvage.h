// SPDX-License-Identifier: Apache-2.0
// Reads a range of a clone's origin so that a lost block costs only that block. A damaged range is
// halved until each part is readable somewhere, or is one block that no holder has.
// single-thread: the chunkd loop. `done` may run inside the call.
#pragma once

#include <functional>
#include <memory>

#include "chunkd/replication/copies/origin.h"
#include "chunkd/replication/roles/window.h"

namespace lumeofs::replication {

using SalvageDone = std::function<void(Result<NamedWrite>)>;

// `offset` is the start of a block. The result has data, checksums and lost blocks.
void salvage(const std::shared_ptr<Origin>& origin,
             uint64_t offset,
             uint64_t length,
             const SalvageDone& done);

}  // namespace lumeofs::replication
