// SPDX-License-Identifier: Apache-2.0
// What a log record does to a chunk, the same when it is new and when it is done again after a
// crash. Cannot fail: everything was checked before. A record sets what it touches outright, so
// that doing it twice, or on a newer state and then its successors again, ends the same.
#include <algorithm>

#include "chunkd/store/chunks/chunk.h"

namespace lumeofs::store {
namespace {

// Units of [first, last) in which no block is left.
void free_empty_units(Chunk& chunk, uint32_t first, uint32_t last, std::vector<uint32_t>& freed) {
    for (uint32_t unit = first / kUnitBlocks; unit * kUnitBlocks < last; ++unit) {
        const uint32_t home_unit = chunk.unit_of(unit);
        if (home_unit == kNoUnit) continue;
        bool empty = true;
        for (uint32_t block = 0; block < kUnitBlocks && empty; ++block) {
            empty = !chunk.takes_space(unit * kUnitBlocks + block);
        }
        if (!empty) continue;
        chunk.set_unit(unit, kNoUnit);
        freed.push_back(home_unit);
    }
}

void set_sums(Chunk& chunk, const Run& run) {
    for (uint32_t done = 0; done < run.count;) {
        const uint32_t page = (run.first + done) / kBlocksPerPage;
        const uint32_t at = (run.first + done) % kBlocksPerPage;
        const uint32_t count = std::min(run.count - done, kBlocksPerPage - at);
        chunk.make_page(page).set_sums(at, std::span(run.sums).subspan(done, count));
        chunk.counted[page].reset();
        chunk.dirty_pages |= uint32_t{1} << page;
        done += count;
    }
}

// A large write into holes, as streams make them.
bool fill_holes(Chunk& chunk, const Run& run, const WriteName& by) {
    const uint32_t end = run.first + run.count;
    if (run.kind != RunKind::direct || chunk.tracking || chunk.has_undo_in(run.first, end) ||
        chunk.overlay.lower_bound(run.first) != chunk.overlay.lower_bound(end))
        return false;
    for (uint32_t block = run.first; block < end; ++block) {
        if (chunk.home_sum(block) != kHole) return false;
    }
    set_sums(chunk, run);
    chunk.fresh[run.first] = {end, by};
    return true;
}

// A new clone takes over whole tables. It needs no undo: its origin answers reads until it is done.
bool append_shared(Chunk& chunk, const Run& run) {
    if (run.kind != RunKind::shared || !chunk.meta.lineage.family || chunk.tracking ||
        uint64_t{run.first} * kBlock < chunk.meta.length ||
        chunk.has_undo_in(run.first, kChunkBlocks) ||
        chunk.overlay.lower_bound(run.first) != chunk.overlay.end())
        return false;
    set_sums(chunk, run);
    return true;
}

void apply_runs(Chunk& chunk,
                const LogRecord& record,
                std::vector<Version>& images,
                bool redo,
                std::vector<uint32_t>& freed) {
    const WriteName& name = record.change.name;
    const bool undoable = !redo && name.sequence != 0 && name > chunk.meta.commit_point &&
                          record.change.kind != RecordKind::rewrite;
    std::vector<uint32_t> replaced;
    const uint32_t end = chunk.end_block();
    auto image = images.begin();
    for (const Run& run : record.runs) {
        if (append_shared(chunk, run) || (undoable && fill_holes(chunk, run, name))) continue;
        const bool hole = run.kind == RunKind::hole;
        // Behind the last page everything is a hole already.
        const uint32_t last = hole ? std::min(run.first + run.count, end) : run.first + run.count;
        for (uint32_t block = run.first; block < last; ++block) {
            const bool took_space = chunk.takes_space(block);
            if (hole && !took_space && !chunk.undo.contains(block)) continue;
            if (hole == took_space) chunk.counted[block / kBlocksPerPage].reset();
            if (!undoable) {
                chunk.forget_undo(block);
            } else if (run.kind != RunKind::reserved || !chunk.is_hole(block)) {
                chunk.remember_undo(block, name, replaced);
            }
            const uint64_t sum = hole                ? kHole
                                 : is_hole(run.kind) ? kReserved
                                                     : run.sums[block - run.first];
            if (has_images(run.kind)) {
                image->sum = sum;
                chunk.overlay[block] = std::move(*image++);
            } else {
                chunk.overlay.erase(block);
                if (chunk.home_sum(block) != sum) chunk.set_home_sum(block, sum);
            }
            if (chunk.tracking && name.sequence != 0) chunk.touched[block] = name;
        }
        // Redo does this once at its end: in the middle of it blocks may be in a later state than
        // the record.
        if (hole && !redo && last > run.first) free_empty_units(chunk, run.first, last, freed);
    }
    if (!replaced.empty()) chunk.undo_log.emplace_back(name, std::move(replaced));
}

// The blocks that the record has replaced are in the units that the chunk had before it.
void point_undo_back(Chunk& chunk, const WriteName& by, const std::vector<UnitAssign>& before) {
    for (const UnitAssign& unit : before) {
        for (uint32_t i = 0; i < kUnitBlocks; ++i) {
            const auto undo = chunk.undo.find(unit.chunk_unit * kUnitBlocks + i);
            if (undo == chunk.undo.end() || undo->second.back().by != by) continue;
            undo->second.back().before.home_block = uint64_t{unit.home_unit} * kUnitBlocks + i;
        }
    }
}

void apply_facts(Chunk& chunk, const LogRecord& record) {
    const WriteRecord& change = record.change;
    ChunkMeta& meta = chunk.meta;
    const bool named = change.name.sequence != 0 &&
                       (change.kind == RecordKind::data || change.kind == RecordKind::zero ||
                        change.kind == RecordKind::truncate);
    if (named && change.name > meta.applied) meta.applied = change.name;
    // In redo a later commit point may be known already: then the record is decided.
    const bool known = !chunk.in_doubt.empty() && change.name <= chunk.in_doubt.back().name;
    if (named && change.name > meta.commit_point && !known) {
        chunk.in_doubt.push_back({change.name,
                                  change.kind,
                                  change.session,
                                  change.write_no,
                                  change.lowest_outstanding,
                                  change.offset,
                                  change.length});
    }
    if (named) chunk.note_session(change.session, change.write_no, change.lowest_outstanding);
    switch (change.kind) {
        case RecordKind::data:
            meta.length = std::max(meta.length, change.offset + change.length);
            break;
        case RecordKind::rewrite: meta.length = std::max(meta.length, change.length); break;
        case RecordKind::truncate:
            meta.length = std::min(meta.length, change.length);
            [[fallthrough]];
        case RecordKind::create:
        case RecordKind::set_epoch:
            chunk.whole_after = std::max(chunk.whole_after, static_cast<uint32_t>(record.aux));
            meta.epoch = std::max(meta.epoch, change.name.epoch);
            meta.shrink_epoch = std::max(meta.shrink_epoch, change.shrink_epoch);
            break;
        case RecordKind::zero:
            if (change.reserves) meta.length = std::max(meta.length, change.offset + change.length);
            break;
        case RecordKind::commit_point:
        case RecordKind::remove:
        case RecordKind::purge: break;
    }
    if (change.version_vector) meta.version_vector = *change.version_vector;
    if (change.blob) meta.blob = *change.blob;
    chunk.advance_commit(change.commit_point);
}

}  // namespace

std::vector<uint32_t> Chunk::apply(const LogRecord& record,
                                   std::vector<Version> images,
                                   bool redo) {
    std::vector<uint32_t> freed;
    if (redo) counted = {};
    std::vector<UnitAssign> before;  // reserved, or shared
    for (const UnitAssign& unit : record.units) {
        const uint32_t old = unit_of(unit.chunk_unit);
        if (old != kNoUnit && !redo) before.push_back({unit.chunk_unit, old});
        set_unit(unit.chunk_unit, unit.home_unit);
    }
    for (const UnitAssign& unit : before) freed.push_back(unit.home_unit);
    apply_runs(*this, record, images, redo, freed);
    point_undo_back(*this, record.change.name, before);
    apply_facts(*this, record);
    meta_dirty = true;
    return freed;
}

}  // namespace lumeofs::store
