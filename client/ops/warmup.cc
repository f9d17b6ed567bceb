// SPDX-License-Identifier: Apache-2.0
#include "client/ops/warmup.h"

#include <algorithm>

#include "client/base/layout.h"
#include "client/cache/disk_cache.h"
#include "client/inode/admission.h"

namespace lumeofs::client {
namespace {

constexpr uint64_t kFilledPerStep = 2 * kReadAheadSegment;

// `done` gets the last error, once all parts have ended.
void fetch_gaps(Reader& reader,
                const Caller& caller,
                const InodePtr& inode,
                uint64_t chunk_start,
                const std::vector<DataRange>& gaps,
                const StatusDone& done) {
    struct Progress {
        size_t left = 1;  // one for this function
        Status status;
    };
    const auto progress = std::make_shared<Progress>();
    const auto ended = [progress, done](const Result<Buffer>& data) {
        if (!data) progress->status = data.status();
        if (--progress->left == 0) done(progress->status);
    };
    const auto is_wanted = [fate = caller.fate] { return is_waited_for(fate); };
    const ChunkPtr chunk = inode->held->layout.chunks.at(chunk_index(chunk_start));
    for (const DataRange& gap : gaps) {
        for (const Span& span :
             split_spans(chunk_start + gap.offset, gap.length, Slab::kRecordMax)) {
            ++progress->left;
            reader.read_chunk(
                {inode, caller.uid, chunk, {span.file_offset(), span.length}, ended, is_wanted});
        }
    }
    ended(Buffer());
}

// Requires: the index is loaded.
void take_warmup_step(Reader& reader,
                      const Caller& caller,
                      const InodePtr& inode,
                      WarmupAction action,
                      DataRange range,
                      const Done<WarmupStep>& done) {
    if (!admit(*inode, done)) return;
    if (!inode->lease.held()) return done(Errc::again);
    const Held& held = *inode->held;
    if (range.offset >= held.size) return done(WarmupStep{});
    const uint64_t in_chunk = range.offset % kChunkSize;
    const uint32_t index = chunk_index(range.offset);
    range.length = std::min({range.length, held.size - range.offset, kChunkSize - in_chunk});
    if (held.small() || range.length == 0) return done(WarmupStep{range.length});
    if (!held.layout.knows(index, index)) {
        const auto again = [=, &reader](const Status& status) {
            if (!status.is_ok()) return done(status);
            take_warmup_step(reader, caller, inode, action, range, done);
        };
        return reader.need_layout(caller, inode, range, keep_open(inode, again));
    }
    if (!held.layout.chunks.contains(index)) return done(WarmupStep{range.length});
    const std::optional<CacheKey> key = reader.key_at(*inode, range.offset);
    if (!key) return done(Errc::again);

    DiskCache& cache = *reader.disk_cache();
    DataRange part{in_chunk, range.length};
    std::vector<DataRange> gaps;
    if (action == WarmupAction::evict) cache.evict(*key, part);
    if (action == WarmupAction::fill) gaps = cache.missing(*key, part);
    if (!gaps.empty()) {
        if (const Status usable = cache.check_insertable(); !usable.is_ok()) return done(usable);
        part.length = std::min(part.end(), gaps[0].offset + kFilledPerStep) - part.offset;
        gaps = cache.missing(*key, part);
    }
    const Task answer = [&cache, key = *key, part, done] {
        uint64_t missing = 0;
        for (const DataRange& gap : cache.missing(key, part)) missing += gap.length;
        done(WarmupStep{part.length, part.length - missing, missing});
    };
    fetch_gaps(
        reader, caller, inode, range.offset - in_chunk, gaps, [=, &cache](const Status& all) {
            all.is_ok() ? cache.when_settled(answer) : done(all);
        });
}

}  // namespace

void warm_up(Reader& reader,
             const Caller& caller,
             const InodePtr& inode,
             WarmupAction action,
             DataRange range,
             const Done<WarmupStep>& done) {
    DiskCache* cache = reader.disk_cache();
    if (cache == nullptr) return done(Errc::opnotsupp);
    const Task step = [=, &reader] {
        take_warmup_step(reader, caller, inode, action, range, done);
    };
    cache->is_loading() ? cache->when_settled(step) : step();
}

}  // namespace lumeofs::client
