// SPDX-License-Identifier: Apache-2.0
// Bodies of the index records `directory`, `meta` and `page`.
//
// directory: u32 entries, then per entry u64 chunk, u64 trash number, i64 removed at, u64 used
//   units, place of its meta record (u32 file, u32 bytes, u64 offset), u32 whole after so many
//   losses, u32 in doubt (0 or 1), u64 epoch, u64 * 3 applied, u64 length. A chunk that is not in
//   the directory does not exist.
// meta:  u64 epoch; applied: u64 epoch, incarnation, sequence; u64 length; u64 trash number;
//   i64 removed at; u32 in-doubt entries   (this front is what a start reads of each chunk)
//   then commit point: u64 * 3; u64 shrink epoch; u32 whole after so many losses of the disk; u32
//   used units; u16 version vector bytes; u16 blob bytes; both; in-doubt entries (u64 * 3 name, u8
//   kind, u64 session, write_no, lowest_outstanding, offset, length); u32 sessions, each u64
//   session, u64 lowest_outstanding, u32 count, u64 * count; u32 pages, each u16 number, u16 one
//   more than its blocks that take space (0: not counted), and the place of its record (u32 file,
//   u32 bytes, u64 offset).
// For a chunk with a family, both end with its lineage (log_record.h), and the directory entry
// adds 2 to `in doubt`.
#include "chunkd/store/chunks/chunk.h"
#include "chunkd/store/files/byte_codec.h"

namespace lumeofs::store {
namespace {

constexpr uint32_t kEntryInDoubt = 1;
constexpr uint32_t kEntryHasLineage = 2;

void put_place(ByteWriter& out, const IndexPlace& place) {
    out.put<uint32_t>(place.file);
    out.put<uint32_t>(place.bytes);
    out.put<uint64_t>(place.offset);
}

IndexPlace get_place(ByteReader& in) {
    IndexPlace place;
    place.file = in.get<uint32_t>();
    place.bytes = in.get<uint32_t>();
    place.offset = in.get<uint64_t>();
    return place;
}

void put_in_doubt(ByteWriter& out, const InDoubt& item) {
    put_name(out, item.name);
    out.put<uint8_t>(static_cast<uint8_t>(item.kind));
    out.put<uint64_t>(item.session.value);
    out.put<uint64_t>(item.write_no);
    out.put<uint64_t>(item.lowest_outstanding);
    out.put<uint64_t>(item.offset);
    out.put<uint64_t>(item.length);
}

InDoubt get_in_doubt(ByteReader& in) {
    InDoubt item;
    item.name = get_name(in);
    const auto kind = in.get<uint8_t>();
    if (kind < 1 || kind > static_cast<uint8_t>(RecordKind::remove)) in.fail();
    item.kind = static_cast<RecordKind>(kind);
    item.session = SessionId{in.get<uint64_t>()};
    item.write_no = in.get<uint64_t>();
    item.lowest_outstanding = in.get<uint64_t>();
    item.offset = in.get<uint64_t>();
    item.length = in.get<uint64_t>();
    return item;
}

void get_sessions(ByteReader& in, Chunk& chunk) {
    const auto count = in.get<uint32_t>();
    if (!in.fits(count, 20)) return in.fail();
    for (uint32_t i = 0; i < count; ++i) {
        SessionWrites writes;
        writes.session = SessionId{in.get<uint64_t>()};
        writes.lowest_outstanding = in.get<uint64_t>();
        const auto done = in.get<uint32_t>();
        if (!in.fits(done, 8)) return in.fail();
        for (uint32_t k = 0; k < done; ++k) writes.done.push_back(in.get<uint64_t>());
        chunk.sessions.push_back(std::move(writes));
    }
}

void get_pages(ByteReader& in, Chunk& chunk) {
    const auto count = in.get<uint32_t>();
    for (uint32_t i = 0; i < count && in.ok(); ++i) {
        const auto number = in.get<uint16_t>();
        if (number >= kPagesPerChunk) return in.fail();
        if (const auto blocks = in.get<uint16_t>()) chunk.counted[number] = blocks - 1;
        chunk.page_at[number] = get_place(in);
    }
}

}  // namespace

void put_entry(ByteWriter& out, const ChunkKey& key, const Entry& entry) {
    const Summary summary = entry.summary();
    out.put<uint64_t>(key.id.value);
    out.put<uint64_t>(key.trash);
    out.put<int64_t>(summary.removed_at);
    out.put<uint64_t>(summary.used_units);
    put_place(out, entry.meta_at);
    out.put<uint32_t>(summary.whole_after);
    out.put<uint32_t>((summary.in_doubt ? kEntryInDoubt : 0) |
                      (summary.lineage.family ? kEntryHasLineage : 0));
    out.put<uint64_t>(summary.epoch.value);
    put_name(out, summary.applied);
    out.put<uint64_t>(summary.length);
    put_lineage(out, summary.lineage);
}

Entry get_entry(ByteReader& in, ChunkKey* key) {
    Entry entry;
    key->id = ChunkId{in.get<uint64_t>()};
    key->trash = in.get<uint64_t>();
    entry.last.removed_at = in.get<int64_t>();
    entry.last.used_units = static_cast<uint32_t>(in.get<uint64_t>());
    entry.meta_at = get_place(in);
    entry.last.whole_after = in.get<uint32_t>();
    const auto flags = in.get<uint32_t>();
    entry.last.in_doubt = (flags & kEntryInDoubt) != 0;
    entry.last.epoch = Epoch{in.get<uint64_t>()};
    entry.last.applied = get_name(in);
    entry.last.length = in.get<uint64_t>();
    if ((flags & kEntryHasLineage) != 0) entry.last.lineage = get_lineage(in);
    return entry;
}

Bytes encode_meta(const Chunk& chunk) {
    const ChunkMeta& meta = chunk.meta;
    ByteWriter out;
    out.put<uint64_t>(meta.epoch.value);
    put_name(out, meta.applied);
    out.put<uint64_t>(meta.length);
    out.put<uint64_t>(chunk.trash);
    out.put<int64_t>(chunk.removed_at);
    out.put<uint32_t>(static_cast<uint32_t>(chunk.in_doubt.size()));
    put_name(out, meta.commit_point);
    out.put<uint64_t>(meta.shrink_epoch.value);
    out.put<uint32_t>(chunk.whole_after);
    out.put<uint32_t>(chunk.used_units);
    out.put<uint16_t>(static_cast<uint16_t>(meta.version_vector.size()));
    out.put<uint16_t>(static_cast<uint16_t>(meta.blob.size()));
    out.bytes(meta.version_vector);
    out.bytes(meta.blob);
    for (const InDoubt& item : chunk.in_doubt) put_in_doubt(out, item);
    out.put<uint32_t>(static_cast<uint32_t>(chunk.sessions.size()));
    for (const SessionWrites& writes : chunk.sessions) {
        out.put<uint64_t>(writes.session.value);
        out.put<uint64_t>(writes.lowest_outstanding);
        out.put<uint32_t>(static_cast<uint32_t>(writes.done.size()));
        for (uint64_t no : writes.done) out.put<uint64_t>(no);
    }
    uint32_t pages = 0;
    for (const IndexPlace& place : chunk.page_at) pages += place.bytes != 0 ? 1 : 0;
    out.put<uint32_t>(pages);
    for (uint32_t number = 0; number < kPagesPerChunk; ++number) {
        const IndexPlace& place = chunk.page_at[number];
        if (place.bytes == 0) continue;
        out.put<uint16_t>(static_cast<uint16_t>(number));
        out.put<uint16_t>(chunk.counted[number] ? *chunk.counted[number] + 1 : 0);
        put_place(out, place);
    }
    put_lineage(out, meta.lineage);
    return out.take();
}

Result<std::unique_ptr<Chunk>> decode_meta(View body, ChunkId id) {
    ByteReader in(body);
    auto chunk = std::make_unique<Chunk>(id);
    ChunkMeta& meta = chunk->meta;
    meta.epoch = Epoch{in.get<uint64_t>()};
    meta.applied = get_name(in);
    meta.length = in.get<uint64_t>();
    chunk->trash = in.get<uint64_t>();
    chunk->removed_at = in.get<int64_t>();
    const auto doubts = in.get<uint32_t>();
    meta.commit_point = get_name(in);
    meta.shrink_epoch = Epoch{in.get<uint64_t>()};
    chunk->whole_after = in.get<uint32_t>();
    chunk->used_units = in.get<uint32_t>();
    const auto vector_bytes = in.get<uint16_t>();
    const auto blob_bytes = in.get<uint16_t>();
    View view = in.bytes(vector_bytes);
    meta.version_vector.assign(view.begin(), view.end());
    view = in.bytes(blob_bytes);
    meta.blob.assign(view.begin(), view.end());
    if (!in.fits(doubts, 65)) in.fail();
    for (uint32_t i = 0; i < doubts && in.ok(); ++i) chunk->in_doubt.push_back(get_in_doubt(in));
    get_sessions(in, *chunk);
    get_pages(in, *chunk);
    if (in.ok() && in.left() != 0) meta.lineage = get_lineage(in);
    if (!in.ok() || in.left() != 0) {
        return Status(Errc::corrupt,
                      "index: metadata of chunk " + id.to_string() + " is malformed");
    }
    return chunk;
}

Bytes Page::encode(uint32_t number, uint64_t trash) const {
    ByteWriter out;
    out.put<uint32_t>(number);
    out.put<uint64_t>(trash);
    out.put<uint32_t>(static_cast<uint32_t>(sums_.size()));
    out.put<uint32_t>(static_cast<uint32_t>(units_.size()));
    for (uint64_t sum : sums_) out.put<uint64_t>(sum);
    for (uint32_t unit : units_) out.put<uint32_t>(unit);
    return out.take();
}

Result<std::unique_ptr<Page>> Page::decode(View body, uint32_t number) {
    ByteReader in(body);
    auto page = std::make_unique<Page>();
    const auto found = in.get<uint32_t>();
    in.get<uint64_t>();
    const auto sums = in.get<uint32_t>();
    const auto units = in.get<uint32_t>();
    if (found != number || sums > kBlocksPerPage || units > kUnitsPerPage || !in.fits(sums, 8)) {
        in.fail();
    }
    for (uint32_t i = 0; i < sums && in.ok(); ++i) page->sums_.push_back(in.get<uint64_t>());
    for (uint32_t i = 0; i < units && in.ok(); ++i) page->units_.push_back(in.get<uint32_t>());
    if (!in.ok() || in.left() != 0) return Status(Errc::corrupt, "index: block table is malformed");
    return page;
}

}  // namespace lumeofs::store
