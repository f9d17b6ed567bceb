// SPDX-License-Identifier: Apache-2.0
#include "client/coherence/taken_space.h"

#include <algorithm>
#include <deque>
#include <memory>

#include "client/base/layout.h"

namespace lumeofs::client {
namespace {

struct SpaceSurvey : std::enable_shared_from_this<SpaceSurvey> {
    SpaceSurvey(MetaClient& leader, ChunkClient& chunkds) : meta(leader), chunks(chunkds) {}

    DataRange part_in(const wire::ChunkGrantT& grant) const {
        const uint64_t start = grant.index * kChunkSize, from = std::max(range.offset, start);
        return {from - start, std::min(range.end(), start + kChunkSize) - from};
    }

    void read_layout(uint32_t first) {
        wire::GetLayoutT op;
        op.ino = ino.value;
        op.first = first;
        op.count = chunk_index(range.end() - 1) - first + 1;
        meta.query({}, op, [this, self = shared_from_this()](const MetaAnswer& answer) {
            if (!answer.status.is_ok()) return done(answer.status);
            if (answer.reply.attr && answer.reply.attr->is_inline)
                return done(kInlineMax - std::min(kInlineMax, range.offset));
            for (const auto& grant : answer.reply.grants) {
                const uint64_t stored = grant->blocks * kBlockSize, asked = part_in(*grant).length;
                if (stored == 0 || stored == kChunkSize || asked == kChunkSize) {
                    taken += std::min(stored, asked);
                } else {
                    ends.push_back(std::make_shared<ChunkRef>(ChunkRef{*grant, {}}));
                }
            }
            answer.reply.next_index != 0 ? read_layout(answer.reply.next_index) : read_ends();
        });
    }

    void read_ends() {
        if (ends.empty()) return done(taken);
        const ChunkPtr chunk = ends.front();
        ends.pop_front();
        const auto add = [this,
                          self = shared_from_this()](const Result<std::vector<DataRange>>& found) {
            if (!found) return done(found.status());
            for (const DataRange& extent : *found)
                taken +=
                    ((extent.end() + kBlockSize - 1) / kBlockSize - extent.offset / kBlockSize) *
                    kBlockSize;
            read_ends();
        };
        chunks.extents(ino, chunk, {part_in(chunk->grant), true}, add);
    }

    MetaClient& meta;
    ChunkClient& chunks;
    InodeId ino;
    DataRange range;
    Done<uint64_t> done;
    std::deque<ChunkPtr> ends;  // chunks that are partly in the range, and have holes
    uint64_t taken = 0;
};

}  // namespace

void measure_taken_space(MetaClient& meta,
                         ChunkClient& chunks,
                         InodeId ino,
                         DataRange range,
                         const Done<uint64_t>& done) {
    const auto survey = std::make_shared<SpaceSurvey>(meta, chunks);
    survey->ino = ino;
    survey->range = range;
    survey->done = done;
    survey->read_layout(chunk_index(range.offset));
}

}  // namespace lumeofs::client
