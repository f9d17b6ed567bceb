// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/disk/recovery.h"

#include <fmt/format.h>

#include <algorithm>

#include "common/base/checksum.h"
#include "common/base/log.h"

namespace lumeofs::store {

// --- index ---------------------------------------------------------------------------------------

Status Recovery::read_index() {
    LFS_TRY(index_.open(
        [this](const IndexLog::Record& record) { return visit_index(record); }, &commit_, &lost_));
    chunks_.restore(commit_);
    if (lost_) LFS_TRY(take_stock());
    lost_ = lost_ || home_.lost_space();
    return ok_status();
}

Status Recovery::visit_index(const IndexLog::Record& record) {
    switch (record.kind) {
        case IndexKind::head: {
            ByteReader in(record.body);
            const auto revision = in.get<uint32_t>();
            in.get<uint32_t>();
            if (revision != kDiskRevision) {
                return Status(Errc::config,
                              fmt::format("{}/index: format revision {}, this program knows {}: "
                                          "start the release of lumeofs-chunkd that has written it",
                                          identity_.dir,
                                          revision,
                                          kDiskRevision));
            }
            if (in.get<uint64_t>() != identity_.uuid_high ||
                in.get<uint64_t>() != identity_.uuid_low) {
                return Status(Errc::corrupt, identity_.dir + ": the index is of another disk");
            }
            return ok_status();
        }
        case IndexKind::directory:
        case IndexKind::meta:
        case IndexKind::gone: return chunks_.restore(record);
        case IndexKind::alloc:
            return home_.decode_page(static_cast<uint32_t>(record.key), record.body);
        case IndexKind::page:
        case IndexKind::commit: break;
    }
    return ok_status();
}

// After damage of the index: which home space is in use is taken from the tables of the chunks.
Status Recovery::take_stock() {
    home_.forget_used();
    for (const ChunkKey& key : chunks_.keys()) {
        const auto loaded = chunks_.load(key);
        if (loaded.is_ok()) {
            touched_.insert(key);
        } else if (key.trash != 0 && loaded.code() == Errc::corrupt) {
            chunks_.forget(key);
        } else if (loaded.code() != Errc::not_found) {
            return loaded.status();
        }
    }
    return ok_status();
}

// --- log -----------------------------------------------------------------------------------------

Result<bool> Recovery::replay() {
    const WalHead& from = commit_.replay_from;
    uint64_t synced_upto = std::max(commit_.synced_upto, witnessed_);
    LFS_ASSIGN(auto chain, wal_.follow(from, &synced_upto));
    size_t good = 0;
    for (; good < chain.size(); ++good) {
        const WalBatch& batch = chain[good];
        ByteReader in(batch.records);
        std::vector<LogRecord> records;
        for (uint32_t i = 0; i < batch.record_count; ++i) {
            LFS_ASSIGN(LogRecord record, decode_record(in));
            records.push_back(std::move(record));
        }
        // Up to synced_upto the data is there, or it is damage that readers will meet. Behind that
        // a crash may have torn it, and then nobody was told about these batches.
        uint32_t images = 0;
        for (const LogRecord& record : records) images += record.images();
        if (images != batch.image_count) return Status(Errc::corrupt, "log: image count");
        if (batch.number > synced_upto) {
            LFS_ASSIGN(bool whole, tail_is_whole(batch, records));
            if (!whole) {
                LFS_LOG(info,
                        "{}: the log ends before batch {}, which is not whole",
                        identity_.dir,
                        batch.number);
                break;
            }
        }
        LFS_TRY(redo(batch, records));
    }
    chain.resize(good);
    LFS_TRY(wal_.start(from, chain, synced_upto));
    lost_ = lost_ || synced_upto >= from.number + good;
    LFS_TRY(settle_units());
    LFS_TRY(home_.sync_all());
    return lost_;
}

// Images and direct data of a batch whose sync nobody vouches for.
Result<bool> Recovery::tail_is_whole(const WalBatch& batch, const std::vector<LogRecord>& records) {
    WalPlace image = batch.first_image;
    for (const LogRecord& record : records) {
        for (const Run& run : record.runs) {
            LFS_ASSIGN(const bool whole, verifies(record, run, &image));
            if (!whole) return false;
        }
    }
    return true;
}

// *image: place of the next image of the batch.
Result<bool> Recovery::verifies(const LogRecord& record, const Run& run, WalPlace* image) {
    if (run.kind == RunKind::lost) {
        image->offset += run.count * kBlock;
        return true;
    }
    if (run.kind == RunKind::shared) return true;  // by records before it
    Buffer block = Buffer::allocate(kBlock);
    for (uint32_t i = 0; i < run.count && !is_hole(run.kind); ++i) {
        const uint32_t number = run.first + i;
        Status status;
        if (run.kind == RunKind::image) {
            status = wal_.read_image(*image, block.mutable_view());
            image->offset += kBlock;
        } else {
            const auto unit = std::find_if(
                record.units.begin(), record.units.end(), [number](const UnitAssign& item) {
                    return item.chunk_unit == number / kUnitBlocks;
                });
            if (unit == record.units.end()) {
                return Status(Errc::corrupt, "log: direct block without unit");
            }
            const uint64_t home_block =
                uint64_t{unit->home_unit} * kUnitBlocks + number % kUnitBlocks;
            status = home_.read(home_block, block.mutable_view());
            if (!status.is_ok()) status = home_.read(home_block, block.mutable_view());
        }
        if (status.code() == Errc::corrupt) return false;
        if (!status.is_ok()) {
            // No crash does this: the batch may have been whole, and acknowledged.
            LFS_LOG(warn, "{}: the newest data: {}", identity_.dir, status.to_string());
            lost_ = true;
            return false;
        }
        const uint64_t sum = checksum(block.view());
        const ChunkId family = record.change.lineage.family;
        if (stored_sum(sum, family ? family : record.change.chunk, number) != run.sums[i])
            return false;
    }
    return true;
}

Status Recovery::redo(const WalBatch& batch, const std::vector<LogRecord>& records) {
    WalPlace place = batch.first_image;
    for (const LogRecord& record : records) {
        std::vector<Version> images(record.images());
        for (Version& image : images) {
            image.kind = Version::Kind::image;
            image.batch = batch.number;
            image.place = place;
            place.offset += kBlock;
        }
        LFS_TRY(redo(record, std::move(images)));
    }
    return ok_status();
}

Status Recovery::redo(const LogRecord& record, std::vector<Version> images) {
    const ChunkId id = record.change.chunk;
    const auto loaded = chunks_.load({0, id});
    if (!loaded.is_ok() && loaded.code() != Errc::not_found) return loaded.status();
    if (record.change.kind == RecordKind::purge) return redo_purge({record.aux, id});
    if (!loaded.is_ok()) {
        // It was removed later, and its trash entry is complete; or it cannot be read.
        if (record.change.kind != RecordKind::create) return ok_status();
        chunks_.create(id, record.change.name.epoch, record.change.lineage);
        touched_.insert({0, id});
    }
    Chunk& chunk = *chunks_.in_memory({0, id});
    LFS_TRY(touch(chunk));
    if (record.change.kind != RecordKind::remove) {
        chunk.apply(record, std::move(images), true);
        chunks_.mark_dirty(chunk);
        return ok_status();
    }
    touched_.erase({0, id});
    const ChunkKey key{record.aux, id};
    if (chunks_.has(key)) {
        // The index has it in the trash already. So what we have here is its next life, which the
        // records to come will bring back.
        chunks_.forget({0, id});
        return ok_status();
    }
    chunks_.move_to_trash(id, record.aux, record.wall);
    touched_.insert(key);
    return ok_status();
}

Status Recovery::redo_purge(const ChunkKey& key) {
    if (!chunks_.has(key)) return ok_status();
    const auto loaded = chunks_.load(key);  // purge() knows what to do if it cannot be
    if (loaded.is_ok()) LFS_TRY(touch(**loaded));
    touched_.erase(key);
    return to_status(chunks_.purge(key));
}

// First time that redo meets a chunk: what home space does the index give it?
Status Recovery::touch(Chunk& chunk) {
    LFS_TRY(chunks_.load_pages(chunk, 0, kChunkBlocks));
    if (!touched_.insert(chunk.key()).second) return ok_status();
    for (const auto& page : chunk.pages) {
        if (!page) continue;
        for (uint32_t unit : page->units()) {
            if (unit != kNoUnit) units_before_.push_back(unit);
        }
    }
    return ok_status();
}

// --- home space ----------------------------------------------------------------------------------

// After redo: units without a block are given back, and the map of home space is made to fit. If
// the log has lost its end, a state from the middle of it was laid over an index that may be newer:
// a unit may then be missing, or be another chunk's by now.
Status Recovery::settle_units() {
    for (uint32_t unit : units_before_) home_.drop_owner(unit);
    // Those with images last: they will be written to, so they must have no other owner.
    for (const bool images : {false, true}) {
        for (const ChunkKey& key : touched_) {
            LFS_ASSIGN(Chunk * chunk, chunks_.load(key));
            LFS_TRY(chunks_.load_pages(*chunk, 0, kChunkBlocks));
            const uint32_t end = std::min(chunk->end_block() + kUnitBlocks, kChunkBlocks);
            for (uint32_t unit = 0; unit < end / kUnitBlocks; ++unit) {
                if (chunk->has_image_in(unit) == images) LFS_TRY(settle_unit(*chunk, unit));
            }
        }
    }
    return find_homes();
}

Status Recovery::settle_unit(Chunk& chunk, uint32_t unit) {
    const uint32_t home_unit = chunk.unit_of(unit);
    const bool images = chunk.has_image_in(unit);
    bool empty = true;
    for (uint32_t block = unit * kUnitBlocks; block < (unit + 1) * kUnitBlocks; ++block) {
        empty = empty && !chunk.takes_space(block);
    }
    if (empty) {
        if (home_unit != kNoUnit) chunk.set_unit(unit, kNoUnit);
        return ok_status();
    }
    if (home_unit == kNoUnit && !images) return ok_status();  // blocks whose table was lost
    if (home_unit != kNoUnit && (images ? !home_.used(home_unit) : home_.can_share(home_unit)))
        return home_.add_owner(home_unit);
    if (lost_ || chunks_.lost_pages()) {
        homeless_.emplace_back(chunk.key(), unit);
        return ok_status();
    }
    const std::string what = home_unit == kNoUnit
                                 ? fmt::format("unit {} has no home", unit)
                                 : fmt::format("home unit {} has two owners", home_unit);
    return Status(Errc::corrupt, fmt::format("chunk {}: {}", chunk.meta.chunk.value, what));
}

// The old home's blocks do not verify any more at the new place: readers are told.
Status Recovery::find_homes() {
    for (const auto& [key, unit] : homeless_) {
        LFS_ASSIGN(Chunk * chunk, chunks_.load(key));
        LFS_TRY(chunks_.load_pages(*chunk, unit * kUnitBlocks, (unit + 1) * kUnitBlocks));
        LFS_ASSIGN(auto units, home_.allocate(1, kNoUnit, false));
        chunk->set_unit(unit, units.front());
        chunks_.mark_dirty(*chunk);
    }
    return ok_status();
}

}  // namespace lumeofs::store
