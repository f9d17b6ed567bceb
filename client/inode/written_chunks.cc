// SPDX-License-Identifier: Apache-2.0
#include "client/inode/written_chunks.h"

#include <algorithm>

#include "common/wire/write_name.h"

namespace lumeofs::client {

void WrittenChunks::reached(ChunkRef& chunk, const WriteName& name) {
    chunk.reached = std::max(chunk.reached, name);
    const auto [it, added] = chunks_.try_emplace(chunk.grant.chunk);
    Reach& one = it->second;
    if (added) one = {!chunk.grant.reached, name.epoch, name, 0, chunk.grant.blocks};
    one.blocks = chunk.grant.blocks = chunk.blocks;
    one.since = std::min(one.since, name.epoch);
    one.reached = std::max(one.reached, name);
}

void WrittenChunks::put(wire::CommitWriteT* commit, size_t most) const {
    for (const auto& [chunk, one] : chunks_) {
        if (commit->written.size() == most) break;
        commit->written.emplace_back(chunk, one.since.value, to_wire(one.reached));
        commit->blocks.push_back(one.blocks);
    }
}

void WrittenChunks::told(const wire::CommitWriteT& commit) {
    for (size_t i = 0; i < commit.written.size(); ++i) {
        const wire::ChunkWritten& one = commit.written[i];
        const WriteName name = from_wire(&one.reached());
        const auto it = chunks_.find(one.chunk());
        if (it == chunks_.end()) continue;
        it->second.first = false;
        it->second.blocks_told = commit.blocks[i];
        it->second.since = std::max(it->second.since, name.epoch);
        if (it->second.reached <= name) chunks_.erase(it);
    }
}

bool WrittenChunks::refused(const std::vector<wire::ChunkWritten>& written) {
    bool changed = false;
    for (const wire::ChunkWritten& one : written) {
        const auto it = chunks_.find(one.chunk());
        if (it == chunks_.end()) continue;
        const bool more = it->second.reached > from_wire(&one.reached());
        const Epoch since = more ? it->second.reached.epoch : Reach::kNoneCounts;
        changed |= it->second.since != since;
        it->second.since = since;
    }
    return changed;
}

bool WrittenChunks::has_new() const {
    return std::ranges::any_of(chunks_, [](const auto& one) { return one.second.first; });
}

uint64_t WrittenChunks::untold_bytes() const {
    uint64_t blocks = 0;
    for (const auto& [id, one] : chunks_)
        blocks += one.blocks - std::min(one.blocks, one.blocks_told);
    return blocks * kBlockSize;
}

}  // namespace lumeofs::client
