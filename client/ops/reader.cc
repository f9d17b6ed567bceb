// SPDX-License-Identifier: Apache-2.0
#include "client/ops/reader.h"

#include <algorithm>
#include <utility>

#include "client/base/layout.h"
#include "client/cache/disk_cache.h"
#include "client/inode/admission.h"
#include "client/ops/cache_key.h"
#include "common/base/planted_bug.h"

namespace lumeofs::client {
namespace {

constexpr uint32_t kLayoutAhead = 16;  // chunks asked for in one GetLayout
constexpr int kLayoutTries = 8;        // how often the same chunks may be named, and be gone

Buffer zeros(uint64_t length) {
    Buffer buffer = Buffer::allocate(length);
    std::memset(buffer.mutable_data(), 0, length);
    return buffer;
}

ReadData slice_inline(View bytes, uint64_t offset, uint64_t size) {
    ReadData data;
    Buffer part = zeros(size);  // what the row does not hold is zeros
    if (offset < bytes.size()) {
        const View there = bytes.subspan(offset, std::min<uint64_t>(size, bytes.size() - offset));
        std::memcpy(part.mutable_data(), there.data(), there.size());
    }
    data.parts.push_back(std::move(part));
    data.size = size;
    return data;
}

}  // namespace

struct Reader::Read {
    Caller caller;
    HandlePtr file;
    DataRange range;
    Done<ReadData> answer;
    int tries = kLayoutTries;
    uint64_t chunks = 0;  // the sum of the ids that the last attempt has read from
};

// By file offset, and how many of them are still missing.
struct Reader::Parts {
    InodePtr inode;
    Done<ReadData> done;
    std::map<uint64_t, Buffer> parts;
    int missing = 1;  // one for the loop that starts them
    Status error;

    void add(uint64_t offset, Result<Buffer> data) {
        if (data.is_ok()) {
            parts[offset] = std::move(*data);
        } else {
            error = data.status();
        }
        finish_one();
    }
    void finish_one() {
        if (--missing > 0) return;
        if (!error.is_ok()) return done(error);
        ReadData result;
        result.parts.reserve(parts.size());
        for (auto& [offset, part] : parts) {
            result.size += part.size();
            result.parts.push_back(std::move(part));
        }
        // Many small unflushed writes.
        const bool many = result.parts.size() > ReadData::kPartsMax;
        if (many && !planted_bug("client.read_in_many_parts")) result.join();
        done(std::move(result));
    }
};

Reader::Reader(MetaClient& meta, ChunkClient& chunks, Leases& leases, const ClientOptions& options)
    : meta_(meta),
      chunks_(chunks),
      leases_(leases),
      window_max_(options.read_ahead_max),
      cache_options_(options.disk_cache) {}

Reader::~Reader() = default;

void Reader::open_disk_cache(Loop& loop, Prng random) {
    if (cache_options_.files != nullptr)
        disk_cache_ = std::make_unique<DiskCache>(loop, random, cache_options_);
}

void Reader::read(const Caller& caller,
                  const HandlePtr& file,
                  DataRange range,
                  Done<ReadData> done) {
    file->inode->opens.data_read();
    leases_.note_read(*file->inode);
    on_read(*file, range.length);
    attempt(std::make_shared<Read>(Read{caller, file, range, std::move(done)}));
}

void Reader::resume() {
    for (const Task& task : std::exchange(stalled_, {})) task();
}

// A chunk may go while it is read (another client truncates): then the layout is asked for again.
void Reader::attempt(const ReadPtr& read) {
    const InodePtr inode = read->file->inode;
    Done<ReadData> done = [this, read, inode](Result<ReadData> data) {
        const bool gone = data.code() == Errc::noent && !inode->is_lost();
        if (!gone) return read->answer(std::move(data));
        if (read->tries-- == 0) return read->answer(Status(Errc::io, "a chunk is gone"));
        // With answers about the layout that are on their way: a copy may have taken its place.
        if (inode->held) inode->void_data();
        attempt(read);
    };
    if (!admit(*inode, done)) return;
    if (read->range.length == 0) return done(ReadData{});
    auto again = [this, read] { attempt(read); };
    // Our last commit is not answered yet: the leader's answer could lack it.
    if (inode->lease.releasing() || inode->lease.forgotten()) {
        inode->lease.reader_queued(again);
        return leases_.hurry_log(*inode);
    }
    if (inode->lease.held() && !meta_.lease_valid()) return stalled_.push_back(again);
    const ChunkSpan needed = ChunkSpan::of_bytes(read->range.offset, read->range.length);
    if (!inode->lease.span().contains(needed) && !planted_bug("client.reads_outside_span")) {
        inode->lease.reader_queued(again);
        leases_.hurry_log(*inode);
        return leases_.return_lease(inode);
    }
    if (inode->lease.held()) return read_leased(read, std::move(done));
    read_unleased(read, std::move(done));
}

void Reader::read_leased(const ReadPtr& read, Done<ReadData> done) {
    const InodePtr inode = read->file->inode;
    Held& held = *inode->held;
    const uint64_t offset = read->range.offset;
    if (offset >= held.size) return done(ReadData{});
    const uint64_t size = std::min(read->range.length, held.size - offset);
    if (held.small() && !held.inline_data_omitted)
        return done(slice_inline(held.inline_data, offset, size));
    if (!held.layout.knows(chunk_index(offset), chunk_index(offset + size - 1))) {
        const auto retry = [this, read, inode, done](const Status& status) {
            if (!status.is_ok()) return done(status);
            attempt(read);
        };
        return need_layout(read->caller, inode, {offset, size}, keep_open(inode, retry));
    }
    held.cache.set_user(read->file->user(read->caller));
    const uint64_t share = held.cache.fair_share(read->file);
    read->file->read_ahead.note_serial(inode->serial);
    const bool is_sequential = read->file->read_ahead.on_read({offset, size}, window_max_, share);
    read_chunks(*read, size, &held.cache, held.layout.chunks, std::move(done));
    if (!inode->held) return;
    if (is_sequential) read_ahead(*read, offset + size);
    inode->held->cache.note_read(offset + size, read->file);
}

// `end`: that of the read, within the file.
void Reader::read_ahead(const Read& read, uint64_t end) {
    const HandlePtr& file = read.file;
    const InodePtr& inode = file->inode;
    Held& held = *inode->held;
    ReadAhead& ahead = file->read_ahead;
    const uint64_t offset = read.range.offset;
    const auto chunk = held.layout.chunks.find(chunk_index(end - 1));
    if (chunk != held.layout.chunks.end()) {
        const size_t replicas = std::max<size_t>(chunk->second->grant.members.size(), 1);
        const auto segment = held.cache.find(end - 1);
        if (!segment) ahead.note_miss();
        if (segment && !segment->ready && chunks_.disks_limit_reads())
            ahead.widen(chunks_.disks() / replicas);
    }
    if (offset > ahead.kept_behind()) held.cache.drop_before(offset - ahead.kept_behind(), file);
    const uint64_t limit = std::min(held.size, inode->lease.span().end_offset());
    prefetch(inode, end, std::min(ahead.window_end(), limit), file);
    if (offset / kReadAheadSegment == end / kReadAheadSegment) return;
    for (const DataRange& lane : ahead.lanes(limit)) {
        const uint32_t index = chunk_index(lane.offset);
        if (held.layout.knows(index, index)) {
            prefetch(inode, lane.offset, lane.end(), file);
        } else if (!std::exchange(ahead.awaits_layout, true)) {
            Caller caller = read.caller;
            caller.fate = nullptr;  // the query outlives this read
            return need_layout(caller, inode, {lane.offset, 1}, [file](const Status&) {
                file->read_ahead.awaits_layout = false;
            });
        }
    }
}

void Reader::need_layout(const Caller& caller,
                         const InodePtr& inode,
                         DataRange range,
                         StatusDone done) {
    wire::GetLayoutT op;
    op.ino = inode->ino.value;
    op.first = chunk_index(range.offset);
    op.count = std::max(chunk_index(range.end() - 1) - op.first + 1, kLayoutAhead);
    meta_.query(
        caller,
        op,
        [inode, op, serial = inode->serial, done = std::move(done)](const MetaAnswer& answer) {
            if (!answer.status.is_ok()) return done(answer.status);
            // If the lease went meanwhile the reader starts over and finds its way without one.
            if (inode->serial == serial && inode->lease.held()) {
                inode->held->learn_layout(op, answer.reply);
            }
            done(ok_status());
        });
}

void Reader::read_unleased(const ReadPtr& read, Done<ReadData> done) {
    const InodePtr inode = read->file->inode;
    const uint64_t offset = read->range.offset;
    const Held* kept = planted_bug("client.keep_grant_after_lease") ? inode->held.get() : nullptr;
    if (kept != nullptr && !kept->layout.chunks.empty()) {
        if (offset >= kept->size) return done(ReadData{});
        const uint64_t size = std::min(read->range.length, kept->size - offset);
        return read_chunks(*read, size, nullptr, kept->layout.chunks, std::move(done));
    }
    if (offset >= kFileSizeLimit) return done(ReadData{});
    wire::GetLayoutT op;
    op.ino = inode->ino.value;
    op.first = chunk_index(offset);
    op.count = chunk_index(std::min(read->range.end(), kFileSizeLimit) - 1) - op.first + 1;
    const auto answered = [=, this](const MetaAnswer& answer) {
        if (!admit(*inode, done)) return;
        if (!answer.status.is_ok()) return done(answer.status);
        if (!answer.reply.attr) return done(Status(Errc::corrupt, "a layout without attributes"));
        const wire::AttrT& attr = *answer.reply.attr;
        inode->unsettled = (attr.flags & InodeFlags::kOverwriting) != 0;
        leases_.note_unleased_read(inode, attr.version);
        if (offset >= attr.size) return done(ReadData{});
        const uint64_t size = std::min(read->range.length, attr.size - offset);
        if (attr.is_inline) return done(slice_inline(answer.reply.data, offset, size));
        Layout layout;
        layout.adopt(answer.reply.grants);
        read_chunks(*read, size, nullptr, layout.chunks, done);
    };
    meta_.query(read->caller, op, keep_open(inode, answered));
}

// Requires: what `chunks` lacks in the range is a hole.
void Reader::read_chunks(Read& read,
                         uint64_t size,
                         ReadCache* cache,
                         const std::map<uint32_t, ChunkPtr>& chunks,
                         Done<ReadData> done) {
    const InodePtr inode = read.file->inode;
    // Others may replace chunks for as long as this mount reaches no chunkd.
    uint64_t ids = 0;
    for (auto one = chunks.lower_bound(chunk_index(read.range.offset));
         one != chunks.end() && one->first <= chunk_index(read.range.offset + size - 1);
         ++one) {
        ids += one->second->grant.chunk;
    }
    if (std::exchange(read.chunks, ids) != ids) read.tries = kLayoutTries;
    auto parts = std::make_shared<Parts>();
    parts->inode = inode;
    parts->done = std::move(done);
    auto fetch = [&](uint64_t from, uint64_t length) {
        for (const Span& span : split_spans(from, length, kMaxIoBytes)) {
            const uint64_t at = span.file_offset();
            auto chunk = chunks.find(span.index);
            ++parts->missing;
            if (chunk == chunks.end()) {
                parts->add(at, zeros(span.length));
            } else {
                read_chunk({inode,
                            read.file->user(read.caller),
                            chunk->second,
                            {at, span.length},
                            [parts, at](Result<Buffer> data) { parts->add(at, std::move(data)); },
                            [fate = read.caller.fate] { return is_waited_for(fate); }});
            }
        }
    };
    auto gap = [&](uint64_t from, uint64_t to) {
        while (from < to) {
            auto segment = cache ? cache->find(from) : nullptr;
            if (!segment || (segment->ready && !segment->data.is_ok())) {
                const uint64_t next = cache ? cache->next_start(from) : UINT64_MAX;
                const uint64_t end = std::min(to, segment ? segment->end() : next);
                fetch(from, end - from);
                from = end;
                continue;
            }
            const uint64_t end = std::min(to, segment->end());
            // A plain pointer: the segment must not own itself through its waiters.
            auto take = [parts, segment = segment.get(), from, end] {
                if (!segment->data.is_ok()) return parts->add(from, segment->data.status());
                parts->add(from, segment->data->slice(from - segment->offset, end - from));
            };
            ++parts->missing;
            if (segment->ready) {
                take();
            } else {
                segment->waiting.push_back({read.caller.fate, take});
            }
            from = end;
        }
    };
    uint64_t at = read.range.offset;
    const uint64_t end = at + size;
    for (WriteBuffer::Piece& piece : inode->unwritten.buffer().overlay(at, size)) {
        gap(at, piece.offset);
        at = piece.end();
        parts->parts[piece.offset] = std::move(piece.data);
    }
    gap(at, end);
    parts->finish_one();
}

// Fetches [from, to) into the cache where it is not there yet, as far as the layout is known.
void Reader::prefetch(const InodePtr& inode, uint64_t from, uint64_t to, const ReaderId& reader) {
    Held& held = *inode->held;
    const Layout& layout = held.layout;
    // Each request may cost a seek, so a large window advances in whole segments.
    const uint64_t step = std::clamp((to - from) / 4, kReadAheadMin, kReadAheadSegment);
    while (from < to) {
        if (auto segment = held.cache.claim(from, reader)) {
            from = segment->end();
            continue;
        }
        const uint64_t boundary = (from / kReadAheadSegment + 1) * kReadAheadSegment;
        const uint64_t end = std::min({to, boundary, held.cache.next_start(from)});
        // Small steps are put off until they are worth a request, except at the end of the file.
        if (end - from < (end == to ? step : kReadAheadMin) && end != boundary && end != held.size)
            return;
        const uint32_t index = chunk_index(from);
        auto chunk = layout.chunks.find(index);
        if (chunk == layout.chunks.end()) {
            if (!layout.knows(index, index)) return;
            from = (uint64_t{index} + 1) * kChunkSize;
            continue;
        }
        auto segment = held.cache.add(from, end - from, reader);
        // The waiters hold the inode, which holds the segment. They go with an unanswered fetch.
        const std::shared_ptr<Segment> awaited(segment.get(),
                                               [segment](Segment*) { segment->waiting.clear(); });
        read_chunk({inode,
                    held.cache.user(),
                    chunk->second,
                    {from, end - from},
                    [awaited](Result<Buffer> data) { awaited->fill(std::move(data)); },
                    [segment] { return segment->wanted(); },
                    [segment] { return segment->dropped && segment->waiting.empty(); }});
        from = end;
    }
}

// --- the disk cache

std::optional<CacheKey> Reader::key_at(const Inode& inode, uint64_t offset) const {
    return disk_cache_ ? cache_key(meta_, inode, offset) : std::nullopt;
}

// A read without a lease has a layout of its own, even if a lease has come since.
std::optional<CacheKey> Reader::key_of(const ChunkRead& read) const {
    const uint64_t last = read.range.end() - 1;
    const std::optional<CacheKey> key = key_at(*read.inode, last);
    if (key && read.inode->held->layout.chunks.at(chunk_index(last)) == read.chunk) return key;
    return std::nullopt;
}

void Reader::read_chunk(ChunkRead read) {
    const std::optional<CacheKey> key = key_of(read);
    if (!key) return ask_chunkds(std::move(read));
    const DataRange range{read.range.offset % kChunkSize, read.range.length};
    const uint64_t serial = read.inode->serial;
    auto found = [=, this, key = *key, read = std::move(read)](const std::optional<Buffer>& hit) {
        if (hit) return read.done(*hit);
        ChunkRead miss = read;
        miss.done = [=, this](const Result<Buffer>& data) {
            // The lease must have lasted from the start of the fetch to its end.
            if (data && read.inode->serial == serial && key_of(read) == key)
                disk_cache_->insert({key, range.offset, *data});
            read.done(data);
        };
        ask_chunkds(std::move(miss));
    };
    disk_cache_->read(*key, range, std::move(found));
}

void Reader::ask_chunkds(ChunkRead read) {
    chunks_.read({read.inode->ino, read.user},
                 std::move(read.chunk),
                 read.range.offset % kChunkSize,
                 read.range.length,
                 std::move(read.done),
                 std::move(read.wanted),
                 std::move(read.cancelled));
}

}  // namespace lumeofs::client
