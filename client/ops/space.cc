// SPDX-License-Identifier: Apache-2.0
#include "client/ops/space.h"

#include <algorithm>
#include <map>
#include <utility>

#include "client/layout.h"

namespace lumeofs::client {

void Space::fallocate(
    const Caller& caller, const HandlePtr& file, uint32_t mode, DataRange range, StatusDone done) {
    if (file->inode->lost) return done(Status(Errc::io, "the session was ended"));
    if (range.length == 0) return done(Status(Errc::inval));
    if (range.offset >= kFileSizeLimit || range.length > kFileSizeLimit - range.offset) {
        return done(Status(Errc::fbig));
    }
    const bool keep = (mode & kFallocateKeepSize) != 0;
    const bool hole = (mode & kFallocatePunchHole) != 0;
    const bool zero = (mode & kFallocateZeroRange) != 0;
    const uint32_t known = kFallocateKeepSize | kFallocatePunchHole | kFallocateZeroRange;
    if ((mode & ~known) != 0 || (hole && (!keep || zero))) return done(Status(Errc::opnotsupp));
    auto then = [=, this](const Status& status) {
        if (!status.is_ok() || keep) return done(status);
        // Space is not set aside: what matters to programs is that the file has the size.
        attributes_.grow(caller, file->inode, range.end(), done);
    };
    if (!hole && !zero) return then(ok_status());
    punch(caller, file->inode, range, then);
}

void Space::punch(const Caller& caller, const InodePtr& inode, DataRange range, StatusDone done) {
    leases_.need_alone(inode, done, [=, this](const Status& flushed, const Task& leave) {
        auto finish = [leave, done](const Status& status) {
            leave();
            done(status);
        };
        if (!flushed.is_ok()) return finish(flushed);
        if (!caller.waits()) return finish(Status(Errc::canceled));
        has_begun(caller.fate);
        Held& held = *inode->held;
        const uint64_t stop = std::min(range.end(), held.size);
        if ((held.attr.flags & InodeFlags::kProtected) != 0) return finish(Status(Errc::perm));
        auto commit = [this, inode, finish](const Status& punched) {
            if (!punched.is_ok() || inode->lost) return finish(punched);
            inode->held->cache.clear();
            flusher_.touch(*inode);
            flusher_.flush(inode, finish);
        };
        if (range.offset >= stop) return finish(ok_status());
        if (held.small()) {
            held.zero_inline(range.offset, stop);
            return commit(ok_status());
        }
        held.cache.clear();
        punch_next(caller, inode, range.offset, stop, commit);
    });
}

// Requires: exclusive use, nothing dirty. One chunk, or one run of whole chunks, per step.
void Space::punch_next(const Caller& caller,
                       const InodePtr& inode,
                       uint64_t offset,
                       uint64_t end,
                       const StatusDone& done) {
    if (inode->lost) return done(Status(Errc::io, "the session was ended"));
    if (offset >= end) return done(ok_status());
    auto go_on = [=, this](uint64_t from) {
        return [=, this](const Status& status) {
            if (!status.is_ok()) return done(status);
            punch_next(caller, inode, from, end, done);
        };
    };
    const Held& held = *inode->held;
    const uint32_t first = chunk_index(offset);
    const uint64_t in_chunk = offset % kChunkSize;
    const uint32_t stop = end >= held.size ? chunk_count(end) : chunk_index(end);
    if (in_chunk == 0 && first < stop) {
        return punch_whole(inode, first, stop - first, go_on(uint64_t{stop} * kChunkSize));
    }
    const uint64_t length = std::min(kChunkSize - in_chunk, end - offset);
    if (!held.layout.knows(first, first)) {
        return reader_.need_layout(caller, inode, {offset, length}, go_on(offset));
    }
    auto chunk = held.layout.chunks.find(first);
    if (chunk == held.layout.chunks.end()) {
        return punch_next(caller, inode, offset + length, end, done);
    }
    if (!flusher_.writable_chunk(*inode, offset, length)) {
        return make_writable(inode, first, go_on(offset));
    }
    chunks_.zero(inode->ino,
                 chunk->second,
                 in_chunk,
                 length,
                 [inode, zeroed = chunk->second, next = go_on(offset + length)](
                     const Result<WriteName>& reached) {
                     if (reached.is_ok()) inode->unwritten.reached(*zeroed, *reached);
                     next(reached.status());
                 });
}

void Space::punch_whole(const InodePtr& inode, uint32_t first, uint32_t count, StatusDone done) {
    wire::PunchChunksT op;
    op.ino = inode->ino.value;
    op.first = first;
    op.count = count;
    op.truncate_generation = inode->held->truncate_generation;
    names_.write_back(op, [=](const MetaAnswer& answer) {
        if (!answer.status.is_ok() || inode->lost) return done(answer.status);
        // What is not noted as a hole here is asked for when it matters.
        auto& chunks = inode->held->layout.chunks;
        chunks.erase(chunks.lower_bound(first), chunks.lower_bound(first + count));
        if (answer.reply.attr) inode->learn(*answer.reply.attr);
        done(ok_status());
    });
}

void Space::make_writable(const InodePtr& inode, uint32_t index, StatusDone done) {
    wire::AllocateT op;
    op.ino = inode->ino.value;
    op.first = index;
    op.count = 1;
    op.truncate_generation = inode->held->truncate_generation;
    names_.write_back(op, [=, this](const MetaAnswer& answer) {
        if (!answer.status.is_ok() || inode->lost) return done(answer.status);
        inode->held->grower = true;
        if (answer.reply.attr) inode->learn(*answer.reply.attr);
        inode->held->layout.adopt(answer.reply.grants);
        const bool granted =
            flusher_.writable_chunk(*inode, uint64_t{index} * kChunkSize, 1) != nullptr;
        done(granted ? ok_status() : Status(Errc::io, "no grant for what was allocated"));
    });
}

// --- lseek

// As much of the layout as one answer holds.
struct Space::Window {
    uint64_t size = 0;  // of the file
    uint64_t end = 0;   // file offset up to which `layout` is complete
    Layout layout;
};

void Space::lseek(
    const Caller& caller, const HandlePtr& file, uint64_t offset, Seek what, Done<uint64_t> done) {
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
        op.count = UINT32_MAX - op.first;
        meta_.query(caller, op, [=, this](const MetaAnswer& answer) {
            if (!answer.status.is_ok()) return done(answer.status);
            if (!answer.reply.attr) return done(Errc::corrupt);
            const uint64_t size = answer.reply.attr->size;
            if (offset >= size) return done(Errc::nxio);
            if (answer.reply.attr->is_inline) return done(what == Seek::data ? offset : size);
            auto window = std::make_shared<Window>();
            const uint64_t next = answer.reply.next_index;
            window->size = size;
            window->end = next == 0 ? kFileSizeLimit : next * kChunkSize;
            window->layout.adopt(answer.reply.grants);
            seek_in(caller, file, offset, what, window, done);
        });
    });
}

void Space::seek_in(const Caller& caller,
                    const HandlePtr& file,
                    uint64_t offset,
                    Seek what,
                    const std::shared_ptr<const Window>& window,
                    Done<uint64_t> done) {
    if (offset >= window->size) {
        return what == Seek::hole ? done(window->size) : done(Errc::nxio);
    }
    if (offset >= window->end) return lseek(caller, file, offset, what, std::move(done));
    const std::map<uint32_t, ChunkPtr>& chunks = window->layout.chunks;
    const uint32_t index = chunk_index(offset);
    const uint64_t base = uint64_t{index} * kChunkSize;
    auto at = chunks.find(index);
    if (at == chunks.end()) {
        if (what == Seek::hole) return done(offset);
        auto next = chunks.upper_bound(index);
        const uint64_t from =
            next == chunks.end() ? window->end : uint64_t{next->first} * kChunkSize;
        return seek_in(caller, file, from, what, window, std::move(done));
    }
    const uint64_t from = offset - base;
    const uint64_t to = std::min(kChunkSize, window->size - base);
    chunks_.extents(
        file->ino, at->second, from, to - from, [=, this](Result<std::vector<DataRange>> found) {
            if (!found.is_ok()) return done(found.status());
            uint64_t position = from;
            for (const DataRange& range : *found) {
                if (what == Seek::data) return done(base + std::max(range.offset, from));
                if (range.offset > position) break;
                position = std::max(position, range.offset + range.length);
            }
            if (what == Seek::hole && position < to) return done(base + position);
            seek_in(caller, file, base + to, what, window, done);
        });
}

}  // namespace lumeofs::client
