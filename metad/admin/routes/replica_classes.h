// SPDX-License-Identifier: Apache-2.0
// Asks chunkds for the storage class of replicas, which the metadata does not record.
// single-thread: the metad loop.
#pragma once

#include "metad/admin/routes.h"

namespace lumeofs::metad {

// Answers with `file`, a reply of GET /file. Each replica gets a "class", or null if it is unknown.
// `stored`: for each of its chunks, the ID under which the chunkds keep it.
void answer_with_classes(Office& at,
                         const Json& file,
                         const std::vector<ChunkId>& stored,
                         const ApiDone& done);

}  // namespace lumeofs::metad
