// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/files/displaced_list.h"

#include <sstream>

namespace lumeofs::store {

void DisplacedList::load() {
    constexpr uint64_t kListBytesMax = uint64_t{16} << 20;
    const Result<Bytes> text = read_file(files_, path_, kListBytesMax);
    if (!text) return;
    std::istringstream lines{std::string(as_text(*text))};
    for (uint64_t id = 0; lines >> id;) chunks_.insert(ChunkId{id});
}

void DisplacedList::add(ChunkId chunk) {
    if (chunks_.insert(chunk).second) save();
}

void DisplacedList::remove(const std::set<ChunkId>& chunks) {
    if (std::erase_if(chunks_, [&](ChunkId one) { return chunks.contains(one); }) > 0) save();
}

void DisplacedList::save() {
    std::string text;
    for (const ChunkId chunk : chunks_) text += std::to_string(chunk.value) + "\n";
    files_.save_hint(path_, Bytes(text.begin(), text.end()));
}

}  // namespace lumeofs::store
