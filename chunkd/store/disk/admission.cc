// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/disk/admission.h"

#include <fmt/format.h>

#include <algorithm>

#include "chunkd/store/chunks/duplicates.h"
#include "common/base/checksum.h"
#include "common/base/planted_bug.h"

namespace lumeofs::store {
namespace {

Status invalid(std::string_view what) { return Status(Errc::inval, what); }

Buffer aligned(const Buffer& data) {
    const bool is = reinterpret_cast<uintptr_t>(data.data()) % Buffer::kAlignment == 0;
    return is ? data : Buffer::copy_of(data.view());
}

Status check_payload(const WriteRecord& record, Payload& payload) {
    if (payload.salted && !payload.data.empty()) return invalid("salted checksums with data");
    if ((record.origin || !payload.lost.empty()) &&
        (record.offset % kBlock != 0 || record.length % kBlock != 0))
        return invalid("a clone of a part of a block");
    if (record.origin && payload.data.empty() && payload.plain.size() == record.length / kBlock)
        return ok_status();
    if (payload.data.size() != record.length) {
        return invalid("payload does not have the record's length");
    }
    const uint64_t first = record.offset / kBlock;
    const uint64_t blocks = (record.offset + record.length - 1) / kBlock - first + 1;
    const bool given = !payload.plain.empty();
    if (given && payload.plain.size() != blocks) return invalid("number of checksums");
    if (given && payload.verified) return ok_status();
    payload.plain.resize(blocks);
    const auto known = payload.data.precomputed_checksums();
    for (uint64_t i = 0; i < blocks; ++i) {
        const uint64_t from = std::max(record.offset, (first + i) * kBlock);
        const uint64_t to = std::min(record.offset + record.length, (first + i + 1) * kBlock);
        const View piece = payload.data.view().subspan(from - record.offset, to - from);
        const bool is_known = record.offset % kBlock == 0 && i < known.size();
        const uint64_t sum = is_known ? known[i] : checksum(piece);
        if (given && payload.plain[i] != sum) {
            return Status(Errc::corrupt,
                          fmt::format("data of block {} arrived damaged", first + i));
        }
        payload.plain[i] = sum;
    }
    return ok_status();
}

}  // namespace

Status check_record(const WriteRecord& record, Payload& payload) {
    if (record.offset > kChunkSize || record.length > kChunkSize - record.offset) {
        return invalid("range outside the chunk");
    }
    if (record.kind == RecordKind::data && (record.length == 0 || record.length > kMaxIoBytes)) {
        return invalid("length of a data record");
    }
    if (record.version_vector && record.version_vector->size() > kMaxVersionVectorBytes) {
        return invalid("version vector too long");
    }
    if (record.blob && record.blob->size() > kMaxBlobBytes) return invalid("blob too long");
    return record.kind == RecordKind::data ? check_payload(record, payload) : ok_status();
}

Status check_name(const Chunk& chunk, const WriteRecord& record) {
    const bool has_name = record.kind == RecordKind::data || record.kind == RecordKind::zero ||
                          record.kind == RecordKind::truncate;
    if (!has_name || record.name.sequence == 0) return ok_status();
    if (record.name <= chunk.meta.applied) {
        return invalid(fmt::format("chunk {}: write {} is not above {}",
                                   record.chunk.value,
                                   record.name.sequence,
                                   chunk.meta.applied.sequence));
    }
    if (chunk.in_doubt.size() >= kMaxInDoubt) {
        return Status(Errc::busy, "too many undecided writes");
    }
    return ok_status();
}

Status check_copy(const BlockData& blocks, uint64_t length) {
    const size_t count = blocks.plain.size();
    if (blocks.first_block > kChunkBlocks || count > kChunkBlocks - blocks.first_block ||
        blocks.data.size() != (blocks.relative ? 0 : count * kBlock) ||
        blocks.hole.size() != count || count == 0 || count * kBlock > kMaxIoBytes + 2 * kBlock ||
        length > kChunkSize) {
        return invalid("malformed blocks");
    }
    const auto known = blocks.data.precomputed_checksums();
    for (size_t i = 0; i < count && !blocks.relative; ++i) {
        if (blocks.lost || blocks.hole[i]) continue;
        const View block = blocks.data.view().subspan(i * kBlock, kBlock);
        if ((known.empty() ? checksum(block) : known[i]) != blocks.plain[i]) {
            return Status(Errc::corrupt,
                          fmt::format("copy of block {} arrived damaged", blocks.first_block + i));
        }
    }
    return ok_status();
}

Admission::~Admission() {
    if (!health_.ok()) return;
    for (const auto& [chunk_unit, home_unit] : taken_) home_.give_back(home_unit);
}

Status Admission::plan(const WriteRecord& record,
                       const Payload& payload,
                       std::vector<uint32_t>* bad) {
    switch (record.kind) {
        case RecordKind::data:
            return record.origin || !payload.lost.empty() ? plan_clone(record, payload)
                                                          : plan_data(record, payload, bad);
        case RecordKind::zero: return plan_zero(record, bad);
        case RecordKind::truncate: return plan_truncate(record.length, payload, bad);
        case RecordKind::create:
        case RecordKind::set_epoch:
        case RecordKind::commit_point: break;
        case RecordKind::remove:
        case RecordKind::rewrite:
        case RecordKind::purge: return invalid("the store writes these records itself");
    }
    return ok_status();
}

Status Admission::plan_data(const WriteRecord& record,
                            const Payload& payload,
                            std::vector<uint32_t>* bad) {
    const uint64_t end = record.offset + record.length;
    auto first = static_cast<uint32_t>(record.offset / kBlock);
    const auto last = static_cast<uint32_t>((end - 1) / kBlock);
    LFS_TRY(chunks_.load_pages(chunk_, first, last + 1));
    const View view = payload.data.view();
    const auto head = static_cast<uint32_t>(record.offset % kBlock);
    const auto tail = static_cast<uint32_t>(end % kBlock);
    const uint64_t* plain = payload.plain.data();
    uint64_t used = 0;
    if (head != 0 || (first == last && tail != 0)) {
        used = std::min<uint64_t>(kBlock - head, record.length);
        LFS_TRY(merge(first, head, view.first(used), 0, bad));
        ++first;
        ++plain;
    }
    const uint64_t whole = (record.length - used) / kBlock * kBlock;
    if (whole > 0) {
        LFS_TRY(add_blocks(first, aligned(payload.data.slice(used, whole)), plain));
        used += whole;
    }
    if (used < record.length) LFS_TRY(merge(last, 0, view.subspan(used), 0, bad));
    return ok_status();
}

Result<const Chunk*> Admission::load_other(ChunkId id, uint32_t first, uint32_t end) {
    // Loading it may let other chunks go that the index has as they are.
    chunks_.mark_dirty(chunk_);
    const Chunk* other = nullptr;
    if (const auto loaded = chunks_.load({0, id}); loaded && *loaded != &chunk_) {
        LFS_TRY(chunks_.load_pages(**loaded, first, end));
        other = *loaded;
    }
    return other;
}

Status Admission::plan_clone(const WriteRecord& record, const Payload& payload) {
    const auto first = static_cast<uint32_t>(record.offset / kBlock);
    const auto end = first + static_cast<uint32_t>(record.length / kBlock);
    LFS_TRY(chunks_.load_pages(chunk_, first, end));
    LFS_ASSIGN(const Chunk* origin, load_other(record.origin, first, end));
    // The next clone can share only units that are at home.
    if (chunk_.meta.lineage.family) direct_min_ = kUnitBytes;
    uint32_t done = first;  // everything before is planned
    const auto copy_up_to = [&](uint32_t to) -> Status {
        if (done == to) return ok_status();
        if (!payload.data.empty())
            return add_payload(payload, first, done, to, record.origin && !origin);
        return add_from(origin, done, {&payload.plain[done - first], to - done}, payload.salted);
    };
    for (uint32_t at = (first + kUnitBlocks - 1) / kUnitBlocks * kUnitBlocks;
         origin && at + kUnitBlocks <= end;
         at += kUnitBlocks) {
        const uint64_t* sums = &payload.plain[at - first];
        if (!may_share(*origin, at / kUnitBlocks, sums, payload.salted)) continue;
        if (done < at) LFS_TRY(copy_up_to(at));
        add_shared(*origin, at / kUnitBlocks, sums, payload.salted);
        done = at + kUnitBlocks;
    }
    return copy_up_to(end);
}

Status Admission::plan_share(const BlockData& blocks, const WriteName& as_of) {
    const auto first = static_cast<uint32_t>(blocks.first_block);
    const auto end = first + static_cast<uint32_t>(blocks.plain.size());
    if (first % kUnitBlocks != 0 || end % kUnitBlocks != 0) return invalid("a part of a unit");
    LFS_ASSIGN(const Chunk* owner, load_other(blocks.relative, first, end));
    const bool written = std::any_of(chunk_.touched.lower_bound(first),
                                     chunk_.touched.lower_bound(end),
                                     [&](const auto& one) { return one.second > as_of; });
    for (uint32_t at = first; at < end; at += kUnitBlocks) {
        const uint64_t* sums = &blocks.plain[at - first];
        if (written || !owner || !may_share(*owner, at / kUnitBlocks, sums, true))
            return Status(Errc::nodata, "these blocks cannot be shared here");
        add_shared(*owner, at / kUnitBlocks, sums, true);
    }
    return ok_status();
}

// Our copy of the origin may lack a write or a cut, or have a write that was never answered: only
// the sums say that it has the bytes that all members are to get [82 copies of an origin differ].
bool Admission::may_share(const Chunk& origin,
                          uint32_t chunk_unit,
                          const uint64_t* sums,
                          bool salted) const {
    if ((salted && origin.salt() != chunk_.salt()) || !is_shareable(origin, chunk_unit, home_) ||
        !has_sums(origin, chunk_unit, sums, salted))
        return false;
    if (chunks_.doubt(origin.meta.chunk) == Doubt::none) return true;
    // The disk has lost writes, so the table may list data that is not there.
    Buffer unit = Buffer::allocate(kUnitBytes);
    return blocks_
        .read(origin, chunk_unit * kUnitBlocks, ReadView::newest, unit.mutable_view(), nullptr)
        .is_ok();
}

void Admission::add_shared(const Chunk& owner,
                           uint32_t chunk_unit,
                           const uint64_t* sums,
                           bool salted) {
    const uint32_t first = chunk_unit * kUnitBlocks;
    Run* run = record_.runs.empty() ? nullptr : &record_.runs.back();
    if (!run || run->kind != RunKind::shared || run->first + run->count != first)
        run = &record_.runs.emplace_back(Run{first, 0, RunKind::shared, {}});
    for (uint32_t i = 0; i < kUnitBlocks; ++i, ++run->count)
        run->sums.push_back(salted ? sums[i] : stored_sum(sums[i], chunk_.salt(), first + i));
    const uint32_t unit = owner.unit_of(chunk_unit);
    shared_.push_back(unit);
    record_.units.push_back({chunk_unit, unit});
}

Status Admission::add_from(const Chunk* origin,
                           uint32_t first,
                           std::span<const uint64_t> sums,
                           bool salted) {
    Buffer data = Buffer::allocate(sums.size() * kBlock);
    BlockData own;
    const bool read =
        origin &&
        blocks_.read(*origin, first, ReadView::newest, data.mutable_view(), nullptr, &own).is_ok();
    bool same = read;
    for (uint32_t i = 0; same && i < sums.size(); ++i)
        same = sums[i] ==
               (salted ? stored_sum(own.plain[i], origin->salt(), first + i) : own.plain[i]);
    if (!read || !same) return Status(Errc::nodata, "the origin does not have these blocks here");
    return add_blocks(first, data, own.plain.data());
}

// Blocks [first, end) of a payload that begins with block `payload_first`.
Status Admission::add_payload(const Payload& payload,
                              uint32_t payload_first,
                              uint32_t first,
                              uint32_t end,
                              bool deduplicate) {
    for (uint32_t to = first; first < end; first = to) {
        const auto lost = std::ranges::lower_bound(payload.lost, first);
        const uint32_t next_lost = lost == payload.lost.end() ? end : std::min(*lost, end);
        to = std::max(next_lost, first + 1);
        const uint64_t at = first - payload_first;
        const Buffer data = aligned(payload.data.slice(at * kBlock, uint64_t{to - first} * kBlock));
        if (next_lost == first) {
            LFS_TRY(add_lost(first, data, &kLostSum));
        } else {
            LFS_TRY(deduplicate ? add_deduplicated(first, data, &payload.plain[at])
                                : add_blocks(first, data, &payload.plain[at]));
        }
    }
    return ok_status();
}

// As add_blocks(). New units go straight home, where the next relative can share them.
Status Admission::add_deduplicated(uint32_t first, const Buffer& data, const uint64_t* plain) {
    direct_min_ = kUnitBytes;
    const auto end = first + static_cast<uint32_t>(data.size() / kBlock);
    const Duplicates duplicates(chunks_, home_, chunk_, first, end);
    uint32_t done = first;  // everything before is planned
    const auto write_up_to = [&](uint32_t to) {
        if (done == to) return ok_status();
        return add_blocks(done,
                          data.slice(uint64_t{done - first} * kBlock, uint64_t{to - done} * kBlock),
                          plain + (done - first));
    };
    Buffer stored = Buffer::allocate(kUnitBytes);
    for (uint32_t unit = (first + kUnitBlocks - 1) / kUnitBlocks; unit < end / kUnitBlocks;
         ++unit) {
        const uint32_t block = unit * kUnitBlocks;
        const uint64_t at = block - first;
        const std::vector<const Chunk*> owners = duplicates.find(unit, plain + at);
        const auto owner = std::ranges::find_if(owners, [&](const Chunk* one) {
            if (replaces_bad_ && one->unit_of(unit) == chunk_.unit_of(unit)) return false;
            return blocks_.read_unverified(one->newest(block), stored.mutable_view()).is_ok() &&
                   std::memcmp(stored.data(), data.data() + at * kBlock, kUnitBytes) == 0;
        });
        if (owner == owners.end()) continue;
        LFS_TRY(write_up_to(block));
        add_shared(**owner, unit, plain + at, false);
        done = block + kUnitBlocks;
    }
    return write_up_to(end);
}

// A block that does not verify stays so, under its sum.
Status Admission::plan_move_out(const std::vector<uint32_t>& chunk_units) {
    record_.change.kind = RecordKind::rewrite;
    record_.change.chunk = chunk_.meta.chunk;
    for (uint32_t unit : chunk_units) {
        for (uint32_t block = unit * kUnitBlocks; block < (unit + 1) * kUnitBlocks; ++block) {
            if (chunk_.is_hole(block)) continue;
            const Version old = chunk_.newest(block);
            Buffer image = Buffer::allocate(kBlock);
            LFS_ASSIGN(const bool good, blocks_.read_one(chunk_, block, old, image.mutable_view()));
            if (!good) std::memset(image.mutable_data(), 0, kBlock);
            record_.runs.push_back({block, 1, good ? RunKind::image : RunKind::lost, {old.sum}});
            images_.push_back(std::move(image));
        }
        LFS_TRY(take_units(unit * kUnitBlocks, (unit + 1) * kUnitBlocks, false));
    }
    return ok_status();
}

Status Admission::plan_zero(const WriteRecord& record, std::vector<uint32_t>* bad) {
    if (record.length == 0) return ok_status();
    const uint64_t end = record.offset + record.length;
    const auto first = static_cast<uint32_t>(record.offset / kBlock);
    const auto last = static_cast<uint32_t>((end - 1) / kBlock);
    LFS_TRY(chunks_.load_pages(chunk_, first, last + 1));
    const auto head = static_cast<uint32_t>(record.offset % kBlock);
    const auto tail = static_cast<uint32_t>(end % kBlock);
    uint32_t from = first;
    uint32_t to = last + 1;
    if (head != 0 || (first == last && tail != 0)) {
        const auto count = static_cast<uint32_t>(std::min<uint64_t>(kBlock - head, record.length));
        if (!chunk_.is_hole(first)) LFS_TRY(merge(first, head, {}, count, bad));
        if (!chunk_.is_hole(first) || !record.reserves) ++from;
    }
    if (tail != 0 && last >= from) {
        if (!chunk_.is_hole(last)) LFS_TRY(merge(last, 0, {}, tail, bad));
        if (!chunk_.is_hole(last) || !record.reserves) --to;
    }
    if (record.reserves) return add_reserved(from, to);
    add_hole(from, to);
    return ok_status();
}

Status Admission::plan_truncate(uint64_t length,
                                const Payload& payload,
                                std::vector<uint32_t>* bad) {
    auto first = static_cast<uint32_t>(length / kBlock);
    LFS_TRY(chunks_.load_pages(chunk_, first, chunk_.end_block()));
    const auto keep = static_cast<uint32_t>(length % kBlock);
    if (keep != 0) {
        if (std::ranges::binary_search(payload.lost, first)) {
            LFS_TRY(add_lost(first, Buffer::copy_of(Bytes(kBlock)), &kLostSum));
        } else if (!chunk_.is_hole(first)) {
            LFS_TRY(merge(first, keep, {}, kBlock - keep, bad));
        }
        ++first;
    }
    if (!planted_bug("store.truncate_keeps_blocks")) add_hole(first, kChunkBlocks);  // [6]
    return ok_status();
}

Status Admission::plan_copy(const BlockData& blocks, const WriteName& as_of) {
    const auto first = static_cast<uint32_t>(blocks.first_block);
    const auto end = first + static_cast<uint32_t>(blocks.plain.size());
    LFS_TRY(chunks_.load_pages(chunk_, first, end));
    record_.change.kind = RecordKind::rewrite;
    if (blocks.relative) return plan_share(blocks, as_of);
    replaces_bad_ = blocks.replaces_bad;
    auto kind_of = [&](uint32_t at) {
        if (!blocks.hole[at]) return RunKind::image;
        return at < blocks.reserved.size() && blocks.reserved[at] ? RunKind::reserved
                                                                  : RunKind::hole;
    };
    // Holes come last: a unit is given back when its last block goes.
    for (const RunKind kind : {RunKind::image, RunKind::reserved, RunKind::hole}) {
        for (uint32_t from = first, to = first; from < end; from = std::max(to, from + 1)) {
            to = from;
            while (to < end && kind_of(to - first) == kind && !chunk_.is_touched_after(to, as_of))
                ++to;
            if (kind == RunKind::hole) add_hole(from, to);
            if (kind == RunKind::reserved) LFS_TRY(add_reserved(from, to));
            if (is_hole(kind) || from == to) continue;
            const uint64_t at = from - first;
            const Buffer part = blocks.data.slice(at * kBlock, uint64_t{to - from} * kBlock);
            const uint64_t* sums = &blocks.plain[at];
            LFS_TRY(blocks.lost          ? add_lost(from, part, sums)
                    : blocks.deduplicate ? add_deduplicated(from, aligned(part), sums)
                                         : add_blocks(from, aligned(part), sums));
        }
    }
    return ok_status();
}

void Admission::add_hole(uint32_t first, uint32_t end) {
    if (first < end) record_.runs.push_back({first, end - first, RunKind::hole, {}});
}

Status Admission::add_reserved(uint32_t first, uint32_t end) {
    if (first >= end) return ok_status();
    record_.runs.push_back({first, end - first, RunKind::reserved, {}});
    return take_units(first, end, false);
}

// A block of which `bytes` (or, if none, `zeros` zeros) from byte `from` on change.
Status Admission::merge(
    uint32_t block, uint32_t from, View bytes, uint32_t zeros, std::vector<uint32_t>* bad) {
    Buffer image = Buffer::allocate(kBlock);
    LFS_TRY(blocks_.read(chunk_, block, ReadView::newest, image.mutable_view(), bad));
    if (!bytes.empty()) std::memcpy(image.mutable_data() + from, bytes.data(), bytes.size());
    if (zeros > 0) std::memset(image.mutable_data() + from, 0, zeros);
    const uint64_t plain = checksum(image.view());
    return add_images(block, image, &plain);
}

bool Admission::homeless(uint32_t chunk_unit) const {
    const uint32_t unit = chunk_.unit_of(chunk_unit);
    return !taken_.contains(chunk_unit) && (unit == kNoUnit || home_.is_shared(unit));
}

// The index on disk may still name old data in a reserved unit. So a direct write takes another.
bool Admission::may_move(uint32_t chunk_unit) const {
    for (uint32_t block = 0; block < kUnitBlocks; ++block) {
        if (!chunk_.is_hole(chunk_unit * kUnitBlocks + block)) return false;
    }
    return !taken_.contains(chunk_unit);
}

// `data`: whole blocks from `first` on, aligned in memory. Cuts them into direct runs and images.
Status Admission::add_blocks(uint32_t first, const Buffer& data, const uint64_t* plain) {
    const auto last = first + static_cast<uint32_t>(data.size() / kBlock);
    auto part = [&](uint32_t from, uint32_t to) {
        return data.slice(uint64_t{from - first} * kBlock, uint64_t{to - from} * kBlock);
    };
    // Images stay in memory for a while: a few must not keep all of a large write there.
    auto add_part = [&](uint32_t from, uint32_t to) {
        const Buffer images = part(from, to);
        const bool few = images.size() < data.size() / 2;
        return add_images(
            from, few ? Buffer::copy_of(images.view()) : images, plain + (from - first));
    };
    uint32_t done = first;  // everything before is planned
    uint32_t at = (first + kUnitBlocks - 1) / kUnitBlocks * kUnitBlocks;
    while (at + kUnitBlocks <= last) {
        uint32_t end = at;
        for (; end + kUnitBlocks <= last; end += kUnitBlocks) {
            if (homeless(end / kUnitBlocks)) continue;
            if (!may_move(end / kUnitBlocks) || data.size() < direct_min_) break;
            const Result<bool> spare = home_.can_spare((last - first) / kUnitBlocks);
            LFS_TRY(health_.check(spare.status()));
            if (!*spare) break;
        }
        if (end > at && uint64_t{end - at} * kBlock >= direct_min_) {
            if (at > done) LFS_TRY(add_part(done, at));
            LFS_TRY(add_direct(at, part(at, end), plain + (at - first)));
            done = end;
        }
        at = std::max(end, at + kUnitBlocks);
    }
    return done == last ? ok_status() : add_part(done, last);
}

// Home space for those units of the range that have none; new space for a direct write.
Status Admission::take_units(uint32_t first_block, uint32_t end_block, bool direct) {
    std::vector<uint32_t> wanted;
    for (uint32_t unit = first_block / kUnitBlocks; unit * kUnitBlocks < end_block; ++unit) {
        if (direct || homeless(unit)) wanted.push_back(unit);
    }
    if (wanted.empty()) return ok_status();
    uint32_t hint = kNoUnit;
    if (const uint32_t unit = wanted.front(); unit % kUnitsPerPage != 0) {
        auto it = taken_.find(unit - 1);
        hint = it != taken_.end() ? it->second : chunk_.unit_of(unit - 1);
    }
    // Copies are background work: a cheaper sync is not worth writing their space twice.
    const bool wants_written = direct && record_.change.kind != RecordKind::rewrite;
    auto units = home_.allocate(static_cast<uint32_t>(wanted.size()), hint, wants_written);
    LFS_TRY(health_.check(units.status()));
    for (size_t i = 0; i < wanted.size(); ++i) {
        taken_[wanted[i]] = (*units)[i];
        record_.units.push_back({wanted[i], (*units)[i]});
    }
    return ok_status();
}

void Admission::add_run(RunKind kind, uint32_t first, const Buffer& data, const uint64_t* plain) {
    Run run{first, static_cast<uint32_t>(data.size() / kBlock), kind, {}};
    for (uint32_t i = 0; i < run.count; ++i) {
        run.sums.push_back(stored_sum(plain[i], chunk_.salt(), first + i));
    }
    record_.runs.push_back(std::move(run));
}

Status Admission::add_images(uint32_t first, const Buffer& data, const uint64_t* plain) {
    LFS_TRY(take_units(first, first + static_cast<uint32_t>(data.size() / kBlock), false));
    add_run(RunKind::image, first, data, plain);
    images_.push_back(data);
    return ok_status();
}

Status Admission::add_lost(uint32_t first, const Buffer& zeros, const uint64_t* stored) {
    const auto count = static_cast<uint32_t>(zeros.size() / kBlock);
    LFS_TRY(take_units(first, first + count, false));
    record_.runs.push_back({first, count, RunKind::lost, {stored, stored + count}});
    images_.push_back(zeros);
    return ok_status();
}

Status Admission::add_direct(uint32_t first, const Buffer& data, const uint64_t* plain) {
    const auto count = static_cast<uint32_t>(data.size() / kUnitBytes);
    LFS_TRY(take_units(first, first + count * kUnitBlocks, true));
    add_run(RunKind::direct, first, data, plain);
    auto home_unit = [&](uint32_t i) { return taken_.at(first / kUnitBlocks + i); };
    for (uint32_t i = 0, end = 0; i < count; i = end) {
        const uint64_t home_block = uint64_t{home_unit(i)} * kUnitBlocks;
        end = i + 1;
        while (end < count && home_unit(end) == home_unit(end - 1) + 1 &&
               (end - i) * kUnitBlocks < home_.contiguous(home_block)) {
            ++end;
        }
        direct_.push_back(
            {home_block, data.slice(uint64_t{i} * kUnitBytes, uint64_t{end - i} * kUnitBytes)});
    }
    return ok_status();
}

std::vector<Version> Admission::versions(uint64_t batch) const {
    std::vector<Version> out;
    for (const Buffer& image : images_) {
        for (size_t at = 0; at < image.size(); at += kBlock) {
            Version& version = out.emplace_back();
            version.kind = Version::Kind::image;
            version.batch = batch;
            version.image = image.slice(at, kBlock);
        }
    }
    return out;
}

Status Admission::write_direct(StoreStats& stats) {
    for (const DirectWrite& write : direct_) {
        LFS_TRY(health_.check(blocks_.write_home(write.home_block, write.data)));
        home_.note_direct(write.home_block);
        stats.direct_bytes += write.data.size();
    }
    taken_.clear();
    record_.change.lineage = chunk_.meta.lineage;  // a replay verifies the record on its own
    for (uint32_t unit : shared_) home_.share(unit);
    stats.shared_bytes += shared_.size() * kUnitBytes;
    return ok_status();
}

}  // namespace lumeofs::store
