// SPDX-License-Identifier: Apache-2.0
#include "client/ops/holes.h"

#include <algorithm>
#include <map>
#include <utility>

#include "client/base/layout.h"

namespace lumeofs::client {
namespace {
constexpr Nanos kCountPatience = kSecond / 2;
constexpr uint64_t kSearchWidens = 16;
}  // namespace

void Holes::count_left(const Caller& caller,
                       InodeId ino,
                       const SetAttrs& cut,
                       const Counted& done) {
    if (!cut.size || *cut.size % kChunkSize == 0 || *cut.size > kFileSizeLimit) return done(cut);
    const auto ask = [=, this](const Result<Attr>& attr) {
        if (!attr || *cut.size > attr->size) return done(cut);
        const bool plain = *cut.size == attr->size || attr->allocated >= attr->size;
        if (plain && (attr->flags & InodeFlags::kReservesTail) == 0) return done(cut);
        wire::GetLayoutT op;
        op.ino = ino.value;
        op.first = chunk_index(*cut.size);
        op.count = 1;
        meta_.query(caller, op, [=, this](const MetaAnswer& answer) {
            answer.reply.grants.empty() ? done(cut)
                                        : count_in(*answer.reply.grants.front(), cut, done);
        });
    };
    const InodePtr inode = inodes_.find(ino);
    if (!inode || !inode->dirty()) return attributes_.getattr(caller, ino, ask);
    flusher_.flush(inode, [=, this](const Status&) { attributes_.getattr(caller, ino, ask); });
}

void Holes::count_in(const wire::ChunkGrantT& grant, const SetAttrs& cut, const Counted& done) {
    const Counted answer = once(done);
    loop_.after(kCountPatience, [=] { answer(cut); });
    const auto add_up =
        [answer, cut, before = grant.blocks](const Result<std::vector<DataRange>>& found) {
            if (!found) return answer(cut);
            SetAttrs counted = cut;
            counted.blocks_before = before;
            for (const DataRange& one : *found)
                counted.blocks_left += static_cast<uint32_t>(one.length / kBlockSize);
            answer(counted);
        };
    const auto chunk = std::make_shared<ChunkRef>(ChunkRef{grant, {}});
    chunks_.extents(InodeId{grant.ino}, chunk, {{0, *cut.size % kChunkSize}, true}, add_up);
}

// --- lseek

// As much of the layout as one answer holds.
struct Holes::Window {
    uint64_t size = 0;  // of the file
    uint64_t end = 0;   // file offset up to which `layout` is complete
    Layout layout;
};

// A mapping may have changed what the servers know as a hole [104 stores in a hole]. Collecting the
// stores empties the kernel's cache of the file, so only a hole that may have pages leads to that.
void Holes::lseek(
    const Caller& caller, const HandlePtr& file, uint64_t offset, Seek what, Done<uint64_t> done) {
    const uint64_t stores_end = file->inode->pending_stores_end();
    if (offset >= stores_end) return seek_from(caller, file, offset, {what}, std::move(done));
    seek_from(caller, file, offset, {what}, [=, this](const Result<uint64_t>& found) {
        if (!found && found.code() != Errc::nxio) return done(found);
        if (what == Seek::data && found && *found == offset) return done(found);
        const uint64_t hole = what == Seek::hole && found ? *found : offset;
        const Inode& inode = *file->inode;
        if (hole >= stores_end || (inode.held && hole >= inode.held->size)) return done(found);
        pages_.collect_stores(file->ino,
                              [=, this] { seek_from(caller, file, offset, {what}, done); });
    });
}

void Holes::seek_from(const Caller& caller,
                      const HandlePtr& file,
                      uint64_t offset,
                      Search search,
                      Done<uint64_t> done) {
    const InodePtr inode = file->inode;
    if (inode->lost) return done(Status(Errc::io, "the session was ended"));
    if (offset >= kFileSizeLimit) return done(Errc::nxio);
    ++inode->opens.pending;
    flusher_.flush(inode, [=, this](const Status& flushed) {
        --inode->opens.pending;
        if (!flushed.is_ok()) return done(flushed);
        wire::GetLayoutT op;
        op.ino = inode->ino.value;
        op.first = chunk_index(offset);
        op.grants_max = static_cast<uint32_t>(search.chunks);
        op.count = UINT32_MAX - op.first;
        meta_.query(caller, op, [=, this](const MetaAnswer& answer) {
            if (!answer.status.is_ok()) return done(answer.status);
            if (!answer.reply.attr) return done(Errc::corrupt);
            const uint64_t size = answer.reply.attr->size;
            if (offset >= size) return done(Errc::nxio);
            if (answer.reply.attr->is_inline) {
                const uint64_t end = std::min(size, kInlineMax);
                if (search.what == Seek::hole) return done(std::max(offset, end));
                return offset < end ? done(offset) : done(Errc::nxio);
            }
            auto window = std::make_shared<Window>();
            const uint64_t next = answer.reply.next_index;
            window->size = size;
            window->end = next == 0 ? kFileSizeLimit : next * kChunkSize;
            window->layout.adopt(answer.reply.grants);
            seek_in(caller, file, offset, search, window, done);
        });
    });
}

void Holes::seek_in(const Caller& caller,
                    const HandlePtr& file,
                    uint64_t offset,
                    Search search,
                    const std::shared_ptr<const Window>& window,
                    Done<uint64_t> done) {
    if (offset >= window->size) {
        return search.what == Seek::hole ? done(window->size) : done(Errc::nxio);
    }
    if (offset >= window->end) {
        search.chunks = std::min<uint64_t>(search.chunks * kSearchWidens, UINT32_MAX);
        return seek_from(caller, file, offset, search, std::move(done));
    }
    const std::map<uint32_t, ChunkPtr>& chunks = window->layout.chunks;
    const uint32_t index = chunk_index(offset);
    const uint64_t base = uint64_t{index} * kChunkSize;
    auto at = chunks.find(index);
    if (at == chunks.end()) {
        if (search.what == Seek::hole) return done(offset);
        auto next = chunks.upper_bound(index);
        const uint64_t from =
            next == chunks.end() ? window->end : uint64_t{next->first} * kChunkSize;
        return seek_in(caller, file, from, search, window, std::move(done));
    }
    const uint64_t from = offset - base;
    const uint64_t to = std::min({kChunkSize, window->size - base, from + search.bytes});
    search.bytes = std::min(search.bytes * kSearchWidens, kChunkSize);
    chunks_.extents(file->ino,
                    at->second,
                    {{from, to - from}},
                    [=, this](Result<std::vector<DataRange>> found) {
                        if (found.code() == Errc::noent)
                            return seek_from(caller, file, offset, search, done);  // it was cut
                        if (!found.is_ok()) return done(found.status());
                        uint64_t position = from;
                        for (const DataRange& range : *found) {
                            if (search.what == Seek::data)
                                return done(base + std::max(range.offset, from));
                            if (range.offset > position) break;
                            position = std::max(position, range.offset + range.length);
                        }
                        if (search.what == Seek::hole && position < to)
                            return done(base + position);
                        seek_in(caller, file, base + to, search, window, done);
                    });
}

}  // namespace lumeofs::client
