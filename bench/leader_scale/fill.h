// SPDX-License-Identifier: Apache-2.0
// The databases of three metads with many chunks. Rows are written in bulk, because commands would
// take half an hour. single-thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "common/base/ids.h"

namespace lumeofs::leader_scale {

inline constexpr uint64_t kChunkds = 100, kFirstChunkd = 101;
inline constexpr uint64_t kChunksPerFile = 10, kChunksPerDirectory = 1'000;

struct Contents {
    std::vector<std::vector<ChunkId>> held{kChunkds};  // by each chunkd, ascending
    std::vector<InodeId> files;
    std::vector<ChunkId> first_chunks;  // of the directories /0, /1 and so on
};

Contents fill(const std::string& dir, uint64_t chunks);

}  // namespace lumeofs::leader_scale
