// SPDX-License-Identifier: Apache-2.0
// Measures how much of a range of a file takes space: written and reserved blocks. The leader
// counts them for whole chunks, so only the chunkds of the two ends are asked.
// single-thread: the loop.
#pragma once

#include "client/rpc/chunk_client.h"
#include "client/rpc/meta_client.h"

namespace lumeofs::client {

// Requires: `range` consists of whole blocks, and the changes of the file are committed.
void measure_taken_space(MetaClient& meta,
                         ChunkClient& chunks,
                         InodeId ino,
                         DataRange range,
                         const Done<uint64_t>& done);

}  // namespace lumeofs::client
