// SPDX-License-Identifier: Apache-2.0
// Derives the sizes of the store's caches, logs and reserves from the configuration. Pure.
#pragma once

#include "chunkd/config.h"
#include "chunkd/store/chunk_store.h"

namespace lumeofs::chunkd {

store::StoreOptions store_limits(const ChunkdConfig& config);

}  // namespace lumeofs::chunkd
