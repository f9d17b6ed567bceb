// SPDX-License-Identifier: Apache-2.0
#include "client/ops/holes.h"

#include <algorithm>
#include <map>
#include <utility>

#include "client/base/layout.h"
#include "client/inode/admission.h"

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

// As much of the layout as one answer holds, or the next chunk of the lease's layout.
struct Holes::Window {
    uint64_t size = 0;  // of the file
    bool is_inline = false;
    uint64_t end = 0;  // file offset up to which `layout` is complete
    Layout layout;
    std::shared_ptr<ExtentMap> extents;

    // False: the leader must be asked.
    bool take_from(const Held& held, uint64_t offset) {
        size = held.size;
        is_inline = held.is_inline;
        if (is_inline || offset >= size || extents->covers(offset)) return true;
        const auto& chunks = held.layout.chunks;
        if (!held.layout.complete && !chunks.contains(chunk_index(offset))) return false;
        const auto next = chunks.lower_bound(chunk_index(offset));
        end = next == chunks.end() ? kFileSizeLimit : (uint64_t{next->first} + 1) * kChunkSize;
        if (next != chunks.end()) layout.chunks.insert(*next);
        return true;
    }
};

// Nobody is changing the file, here or elsewhere.
bool Holes::may_cache(const Inode& inode) const {
    const Lease& lease = inode.lease;
    return lease.held() && !lease.partial() && !lease.forgotten() && !lease.releasing() &&
           meta_.lease_valid() && !inode.dirty() && !inode.busy();
}

// A mapping may have changed what the servers know as a hole [104 stores in a hole]. Only a hole
// that may have pages is worth a write-back.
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
    if (!admit(*inode, done)) return;
    if (offset >= kFileSizeLimit) return done(Errc::nxio);
    const auto seek = [=, this](const Status& flushed) {
        if (!flushed.is_ok()) return done(flushed);
        const bool caches = may_cache(*inode) && !search.is_layout_stale;
        const auto window = std::make_shared<Window>();
        window->extents = caches && inode->extents ? inode->extents : std::make_shared<ExtentMap>();
        if (caches) inode->extents = window->extents;
        if (caches && window->take_from(*inode->held, offset))
            return seek_in(caller, file, offset, search, window, done);
        wire::GetLayoutT op;
        op.ino = inode->ino.value;
        op.first = chunk_index(offset);
        op.grants_max = static_cast<uint32_t>(search.chunks);
        op.count = UINT32_MAX - op.first;
        meta_.query(caller, op, [=, this](const MetaAnswer& answer) {
            if (!answer.status.is_ok()) return done(answer.status);
            if (!answer.reply.attr) return done(Errc::corrupt);
            const uint64_t next = answer.reply.next_index;
            window->size = answer.reply.attr->size;
            window->is_inline = answer.reply.attr->is_inline;
            window->end = next == 0 ? kFileSizeLimit : next * kChunkSize;
            window->layout.adopt(answer.reply.grants);
            Search wider = search;
            wider.chunks = std::min<uint64_t>(search.chunks * kSearchWidens, UINT32_MAX);
            seek_in(caller, file, offset, wider, window, done);
        });
    };
    flusher_.flush(inode, keep_open(inode, seek));
}

void Holes::seek_in(const Caller& caller,
                    const HandlePtr& file,
                    uint64_t offset,
                    Search search,
                    const std::shared_ptr<const Window>& window,
                    Done<uint64_t> done) {
    if (offset >= window->size) return done(Errc::nxio);
    if (window->is_inline) {
        const uint64_t end = std::min(window->size, kInlineMax);
        if (search.what == Seek::hole) return done(std::max(offset, end));
        return offset < end ? done(offset) : done(Errc::nxio);
    }
    ExtentMap& extents = *window->extents;
    if (extents.covers(offset)) offset = extents.find(offset, search.what);
    if (offset >= window->size)
        return search.what == Seek::hole ? done(window->size) : done(Errc::nxio);
    if (extents.covers(offset)) return done(offset);
    if (offset >= window->end) return seek_from(caller, file, offset, search, std::move(done));

    const std::map<uint32_t, ChunkPtr>& chunks = window->layout.chunks;
    const auto next = chunks.lower_bound(chunk_index(offset));
    const uint64_t base = next == chunks.end() ? window->end : uint64_t{next->first} * kChunkSize;
    if (base > offset) {
        extents.add({offset, base - offset});
        return seek_in(caller, file, offset, search, window, std::move(done));
    }
    // Seeks that walk through the file widen their questions together.
    const uint64_t walked = offset == extents.known().end() ? extents.known().length : 0;
    const uint64_t length = std::min(std::min(base + kChunkSize, window->size) - offset,
                                     std::max(search.bytes, walked));
    search.bytes = std::min(search.bytes * kSearchWidens, kChunkSize);
    const auto learn = [=, this](const Result<std::vector<DataRange>>& found) {
        if (found.code() == Errc::noent) {  // the chunk was cut or replaced
            Search again = search;
            again.is_layout_stale = true;
            return seek_from(caller, file, offset, again, done);
        }
        if (!found.is_ok()) return done(found.status());
        window->extents->add({offset, length}, base, *found);
        seek_in(caller, file, offset, search, window, done);
    };
    chunks_.extents(file->ino, next->second, {{offset - base, length}}, learn);
}

}  // namespace lumeofs::client
