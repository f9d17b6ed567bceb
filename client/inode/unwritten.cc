// SPDX-License-Identifier: Apache-2.0
#include "client/inode/unwritten.h"

#include <algorithm>
#include <utility>

#include "common/wire/write_name.h"

namespace lumeofs::client {

void Unwritten::discard() {
    buffer.discard_all();
    trim_tail(kFileSizeLimit);
    for (const auto& piece : std::exchange(parked, {})) buffer.finish(piece.offset);
    for (const auto& one : std::exchange(early, {}).answered) buffer.finish(one.piece.offset);
    committed = buffer.last_write();
}

void Unwritten::note_writer(int32_t pid, const std::optional<Author>& user) {
    constexpr size_t kWritersMax = 64;
    if (!dirty() || has_only_mark()) writers.clear();
    if (writers.empty()) author = user;
    if (author && (!user || user->uid != author->uid)) author.reset();
    if (writers.size() > kWritersMax || std::ranges::find(writers, pid) != writers.end()) return;
    writers.push_back(writers.size() < kWritersMax ? pid : 0);
}

void Unwritten::trim_tail(uint64_t start) {
    std::erase_if(tail, [start](const WriteBuffer::Piece& piece) { return piece.end() <= start; });
    tail_bytes = 0;
    for (WriteBuffer::Piece& piece : tail) {
        if (piece.offset < start)
            piece = {start, piece.data.slice(start - piece.offset, piece.end() - start)};
        tail_bytes += piece.data.size();
    }
}

void Unwritten::requeue(uint64_t tail_start) {
    trim_tail(tail_start);
    buffer.requeue(std::exchange(tail, {}));
    tail_bytes = 0;
}

void Unwritten::reached(ChunkRef& chunk, const WriteName& name) {
    chunk.reached = std::max(chunk.reached, name);
    const auto [it, added] = chunks.try_emplace(chunk.grant.chunk);
    ChunkReach& one = it->second;
    if (added) one = {!chunk.grant.reached, name.epoch, name, 0, chunk.grant.blocks};
    one.blocks = chunk.grant.blocks = chunk.blocks;
    one.since = std::min(one.since, name.epoch);
    one.reached = std::max(one.reached, name);
}

uint64_t Unwritten::untold_bytes() const {
    uint64_t blocks = 0;
    for (const auto& [id, one] : chunks)
        blocks += one.blocks - std::min(one.blocks, one.blocks_told);
    return buffer.bytes() + blocks * kBlockSize;
}

void Unwritten::told(const wire::CommitWriteT& commit) {
    for (size_t i = 0; i < commit.written.size(); ++i) {
        const wire::ChunkWritten& one = commit.written[i];
        const WriteName name = from_wire(&one.reached());
        const auto it = chunks.find(one.chunk());
        if (it == chunks.end()) continue;
        it->second.first = false;
        it->second.blocks_told = commit.blocks[i];
        it->second.since = std::max(it->second.since, name.epoch);
        if (it->second.reached <= name) chunks.erase(it);
    }
}

bool Unwritten::refused(const std::vector<wire::ChunkWritten>& written) {
    bool changed = false;
    for (const wire::ChunkWritten& one : written) {
        const auto it = chunks.find(one.chunk());
        if (it == chunks.end()) continue;
        const bool more = it->second.reached > from_wire(&one.reached());
        const Epoch since = more ? it->second.reached.epoch : ChunkReach::kNoneCounts;
        changed |= it->second.since != since;
        it->second.since = since;
    }
    if (changed) touch();  // the other chunks are still to be told of
    return changed;
}

}  // namespace lumeofs::client
