// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/chunks/bad_blocks.h"

#include "common/base/log.h"

namespace lumeofs::store {

void BadBlocks::note(ChunkId chunk, uint32_t block) {
    ++stats_.bad_blocks_seen;
    if (blocks_.contains({chunk, block})) return;
    if (std::exchange(last_logged_, chunk) != chunk) {  // a lost file has many of them
        LFS_LOG(warn,
                "disk {}: chunk {} has blocks that do not verify, the first is {}",
                health_.disk(),
                chunk.value,
                block);
    }
    if (blocks_.size() < options_.quarantine_max) blocks_.insert({chunk, block});
    loop_.post([this, chunk, block] {
        if (options_.on_bad_block) options_.on_bad_block({chunk, block, health_.disk()});
    });
}

void BadBlocks::written(ChunkId chunk, uint32_t first, uint32_t count) {
    blocks_.erase(blocks_.lower_bound({chunk, first}), blocks_.lower_bound({chunk, first + count}));
}

void BadBlocks::list(std::vector<BadBlock>& out) const {
    for (const auto& [chunk, block] : blocks_) out.push_back({chunk, block, health_.disk()});
}

}  // namespace lumeofs::store
