// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/disk/scrub.h"

#include <algorithm>

#include "common/base/words.h"

namespace lumeofs::store {
namespace {

constexpr uint32_t kScrubBlocks = 256;

uint32_t data_end(const Chunk& chunk) {
    return std::min(chunk.end_block(),
                    static_cast<uint32_t>((chunk.meta.length + kBlock - 1) / kBlock));
}

}  // namespace

void Scrub::load_position() {
    const Result<Bytes> text = read_file(files_, health_.dir() + "/scrub", 32);
    saved_ = text ? parse_number(as_text(*text)).value_or(0) : 0;
    chunk_ = ChunkId{saved_};
    const Result<Bytes> time = read_file(files_, health_.dir() + "/scrubbed", 32);
    const uint64_t seconds = time ? parse_number(as_text(*time)).value_or(0) : 0;
    if (seconds < INT64_MAX / kSecond) completed_at_ = static_cast<Nanos>(seconds) * kSecond;
}

void Scrub::note_completion() {
    completed_at_ = loop_.wall_now();
    if (std::abs(completed_at_ - saved_completion_) < kMinute) return;
    saved_completion_ = completed_at_;
    const std::string text = std::to_string(completed_at_ / kSecond);
    files_.save_hint(health_.dir() + "/scrubbed", Bytes(text.begin(), text.end()));
}

void Scrub::save_position() {
    const uint64_t verified = chunk_.value - (block_ == 0 ? 0 : 1);
    if (std::exchange(saved_, verified) == verified) return;
    const std::string text = std::to_string(verified);
    files_.save_hint(health_.dir() + "/scrub", Bytes(text.begin(), text.end()));
}

void Scrub::step(const std::function<void(const ScrubProgress&)>& done) {
    if (!health_.ok()) return done({.round_done = true});
    if (!chunks_.has({0, chunk_})) block_ = 0;
    std::vector<ChunkListing> next;
    if (block_ == 0) chunks_.list(chunk_, 1, next);
    const ChunkId id = block_ != 0 ? chunk_ : next.empty() ? ChunkId{} : next.front().chunk;
    const Access access{id,
                        uint64_t{block_} * kBlock,
                        uint64_t{kScrubBlocks} * kBlock,
                        Access::Use::verify,
                        IoPriority::background};
    if (!prefetch_.prepare(access, [this, done] { step(done); })) return;
    const Chunk* chunk = chunks_.in_memory({0, id});
    const uint32_t end = chunk ? std::max(data_end(*chunk), block_) : block_;
    ScrubProgress progress{.chunks = static_cast<uint32_t>(next.size())};
    std::vector<BadBlock> bad;
    progress.round_done = go_on(std::clamp(end - block_, 1u, kScrubBlocks), &progress.blocks, bad);
    progress.bad_blocks = static_cast<uint32_t>(bad.size()) + (id && !chunk ? 1 : 0);
    if (progress.round_done) save_position();
    if (progress.round_done && health_.ok()) note_completion();
    done(progress);
}

bool Scrub::go_on(uint32_t max_blocks, uint32_t* looked_at, std::vector<BadBlock>& out) {
    if (!health_.ok()) return ++rounds_, true;
    while (*looked_at < max_blocks && health_.ok()) {
        if (block_ == 0 || !chunks_.has({0, chunk_})) {
            std::vector<ChunkListing> next;
            chunks_.list(chunk_, 1, next);
            chunk_ = next.empty() ? ChunkId{} : next.front().chunk;
            block_ = 0;
            if (next.empty()) return ++rounds_, true;
        }
        auto chunk = chunks_.load({0, chunk_});
        if (!chunk.is_ok()) {  // its record is damaged, and the copy with it
            out.push_back({chunk_, 0, health_.disk()});
            block_ = 0;
        }
        if (chunk.is_ok() && !verify(**chunk, max_blocks, looked_at, out).is_ok()) break;
        ++*looked_at;  // an empty chunk counts too, or the call might look at all of them
    }
    return false;
}

Status Scrub::verify(Chunk& chunk, uint32_t max, uint32_t* looked_at, std::vector<BadBlock>& out) {
    Buffer piece = Buffer::allocate(uint64_t{kScrubBlocks} * kBlock);
    const uint32_t end = data_end(chunk);
    while (block_ < end && *looked_at < max) {
        const uint32_t count = std::min({kScrubBlocks, end - block_, max - *looked_at});
        const MutableView into = piece.mutable_view().first(uint64_t{count} * kBlock);
        std::vector<uint32_t> bad;
        Status status = chunks_.load_pages(chunk, block_, block_ + count);
        if (status.is_ok()) {
            blocks_.bypass_cache(true);
            status = blocks_.read(chunk, block_, ReadView::newest, into, &bad);
            blocks_.bypass_cache(false);
        } else if (status.code() == Errc::corrupt) {
            for (uint32_t i = 0; i < count; ++i) bad.push_back(block_ + i);
        }
        if (status.code() != Errc::corrupt) LFS_TRY(status);
        for (uint32_t block : bad) out.push_back({chunk.meta.chunk, block, health_.disk()});
        block_ += count;
        verified_bytes_ += into.size();
        *looked_at += count;
    }
    if (block_ >= end) block_ = 0;
    return ok_status();
}

Result<std::vector<uint32_t>> Scrub::check_tables(ChunkId id) {
    LFS_ASSIGN(Chunk* const chunk, chunks_.load({0, id}));
    const uint32_t end = chunk->end_block();
    LFS_TRY(chunks_.load_pages(*chunk, 0, end));
    std::vector<uint32_t> lost;
    for (uint32_t block = 0; block < end; ++block) {
        if (chunk->home_sum(block) == kUnknownSum && !chunk->overlay.contains(block))
            lost.push_back(block);
    }
    return lost;
}

}  // namespace lumeofs::store
