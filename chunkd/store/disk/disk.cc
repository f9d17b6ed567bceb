// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/disk/disk.h"

#include <fmt/format.h>

#include <algorithm>

#include "chunkd/store/chunks/duplicates.h"
#include "chunkd/store/chunks/partial_units.h"
#include "chunkd/store/disk/admission.h"
#include "chunkd/store/disk/recovery.h"
#include "common/base/log.h"
#include "common/base/planted_bug.h"

namespace lumeofs::store {
namespace {

constexpr Nanos kBackgroundPeriod = 20 * kMillisecond;
constexpr Nanos kIdleAfter = 200 * kMillisecond;
constexpr Nanos kWitnessDelay = kSecond / 2;

Status check_range(uint64_t offset, uint64_t length, uint64_t length_max) {
    if (length > length_max || offset > kChunkSize || length > kChunkSize - offset) {
        return Status(Errc::inval, "range outside the chunk");
    }
    return ok_status();
}

}  // namespace

Disk::Disk(FileSystem& fs,
           Loop& loop,
           const StoreOptions& options,
           uint32_t number,
           ClaimedDisk claimed,
           StoreStats& stats)
    : fs_(fs,
          loop,
          claimed.identity.dir,
          {[this](const Status& why) { health_.take_out(DiskState::failed, why); },
           [this] { queue_changed(); },
           [this](const Status& why) { health_.note_waiting(why); }}),
      loop_(loop),
      options_(options),
      claimed_(std::move(claimed)),
      stats_(stats),
      health_(number, claimed_.identity.dir, [this](const Status& why) { stop(why); }),
      wal_(fs_,
           claimed_.identity.dir + "/wal",
           claimed_.identity.uuid_low,
           options.wal_segment_size,
           options.wal_max_size),
      home_(fs_,
            {claimed_.identity.dir,
             options.home_file_size,
             options.home_step,
             options.fill_ahead,
             [this] { return headroom_.is_home_full() ? 0 : space_.growing_room(); }}),
      index_(fs_,
             claimed_.identity.dir + "/index",
             claimed_.identity.uuid_high,
             claimed_.identity.uuid_low),
      witness_(fs_, claimed_.identity.dir, claimed_.identity.uuid_low),
      space_(fs, fs_, loop_, options, health_, home_, wal_),
      probe_(fs, loop, fs_.queue(), claimed_.identity.dir),
      chunks_(health_, index_, options.cache_bytes),
      bad_blocks_(loop_, options, health_, stats),
      blocks_(health_, wal_, home_, bad_blocks_, options.read_cache_bytes),
      prefetch_(loop_, fs_, health_, chunks_, blocks_, home_),
      scrub_(loop_, fs_, health_, chunks_, blocks_, prefetch_),
      log_(loop_, fs_.queue(), health_, wal_, home_, chunks_, stats, [this] { written(); }),
      index_writer_(fs_, health_, index_, chunks_, home_),
      checkpoints_(
          loop_,
          fs_,
          options,
          health_,
          wal_,
          log_,
          stats,
          [this] {
              return std::make_unique<Checkpoint>(
                  fs_, wal_, log_, chunks_, blocks_, home_, index_writer_);
          },
          [this] { queue_changed(); }),
      headroom_(loop_, fs_, health_, wal_, home_, log_, checkpoints_),
      reclaimer_({loop_,
                  fs_,
                  options,
                  health_,
                  home_,
                  space_,
                  chunks_,
                  prefetch_,
                  log_,
                  checkpoints_,
                  [this] { return make_log_room(1024, true); }}),
      background_timer_(loop),
      witness_timer_(loop) {}

// --- start and end -------------------------------------------------------------------------------

Result<bool> Disk::recover() {
    LFS_TRY(claimed_.failure);
    LFS_TRY(witness_.open());
    LFS_TRY(wal_.open());
    LFS_TRY(home_.open());
    LFS_TRY(index_writer_.open());
    Identity& identity = claimed_.identity;
    // An earlier start may have ended between making a file and syncing its name.
    for (const char* part : {"/home", "/index", "/wal"}) LFS_TRY(fs_.sync_dir(identity.dir + part));
    const uint64_t witnessed = planted_bug("store.no_witness") ? 0 : witness_.synced_upto();
    Recovery recovery(identity, wal_, home_, index_, chunks_, witnessed);
    const Status found = recovery.read_index();
    if (found.code() == Errc::not_found && identity.ready) {
        return Status(
            Errc::corrupt,
            fmt::format("{0}: the index is missing or cannot be read, so the chunks on this disk "
                        "cannot be located. Restore {0}/index, or move all of {0} away and restart "
                        "to re-replicate its chunks from the other chunkds",
                        identity.dir));
    }
    if (found.code() != Errc::not_found) LFS_TRY(found);
    if (std::exchange(identity.is_guessed, false)) LFS_TRY(write_identity(fs_, identity));
    scrub_.load_position();
    displaced_.load();
    if (found.is_ok()) {
        LFS_ASSIGN(const bool lost, recovery.replay());
        LFS_TRY(home_.settle_holes());
        return lost;
    }
    LFS_TRY(wal_.start(WalHead{}, {}, 0));
    LFS_TRY(index_writer_.write(wal_.head(), wal_.last_synced()));
    return false;
}

Status Disk::start(bool lost_data) {
    if (lost_data) LFS_TRY(note_loss());
    LFS_TRY(queue().drain());
    LFS_TRY(make_files());
    begin_service();
    return ok_status();
}

Result<bool> Disk::recover_on_worker() {
    on_worker_ = true;
    LFS_ASSIGN(const bool lost_data, recover());
    if (!lost_data) LFS_TRY(make_files());
    if (!health_.ok()) return health_.error();
    return lost_data;
}

Status Disk::start_recovered(bool lost_data) {
    on_worker_ = false;
    if (lost_data) return start(true);
    begin_service();
    return ok_status();
}

Status Disk::make_files() {
    Identity& identity = claimed_.identity;
    if (!std::exchange(identity.ready, true)) LFS_TRY(write_identity(fs_, identity));
    LFS_TRY(index_writer_.fill_ballast());
    const Status ready = wal_.make_ready(0, GroupCommit::kReserve + 2);
    if (ready.code() != Errc::nospc) LFS_TRY(ready);  // a full disk can still be read
    space_.warn_if_small();
    chunks_.hide_unfinished();
    return ok_status();
}

void Disk::begin_service() {
    log_.durable_batch();
    fs_.start();
    space_.start();
    probe_.start();
    queue().workers().limit_waits(DiskQueue::kBlockingMax, claimed_.lock);
    reclaimer_.count_deleted();
    last_write_ = loop_.now();
    checkpoints_.consider();
    arm_background();
    discard_all(chunks_.hidden());
}

void Disk::close() {
    health_.close();
    queue().workers().limit_waits(0, claimed_.lock);
}

void Disk::stop(const Status& why) {
    if (on_worker_) return;  // nothing runs yet
    checkpoints_.stop();
    background_timer_.stop();
    witness_timer_.stop();
    probe_.stop();
    log_.stop(health_.error());
    queue().stop(why);
    loop_.post([this, why] {
        reclaimer_.wake();
        if (options_.on_disk_failed && !health_.is_closed())
            options_.on_disk_failed(health_.disk(), why);
    });
}

Status Disk::expect_log(uint64_t synced_upto) {
    LFS_TRY(log_.flush());
    if (synced_upto <= wal_.last_synced()) return ok_status();  // told twice
    wal_.skip_to(synced_upto + 1);
    return note_loss();
}

// Nothing is served of what is here now before it was compared. The index that says so is written
// at once, and replay will start behind the gap.
Status Disk::note_loss() {
    chunks_.note_loss();
    LFS_LOG(error,
            "disk {} ({}): synced data is missing: the disk was damaged, emptied or rolled back. "
            "Its {} chunks are compared with the other replicas before use. No action is needed "
            "unless this recurs: then replace the disk",
            health_.disk(),
            claimed_.identity.dir,
            chunks_.living());
    LFS_TRY(checkpoint_now());
    log_.durable_batch();
    return ok_status();
}

bool Disk::prepare(const Access& access, const Task& retry) {
    // Space comes last: nobody can take it before the write. A background turn is for the write.
    Access old_blocks = access;
    if (access.use == Access::Use::write && access.priority == IoPriority::background) {
        old_blocks.priority = IoPriority::user;
        old_blocks.use = Access::Use::tables;
    }
    queue().set_owner(access.owner);
    const bool is_fetched = prefetch_.prepare(old_blocks, retry);
    queue().set_owner(0);
    return is_fetched && (!health_.ok() || prepare_space(access, retry));
}

bool Disk::prepare_space(const Access& access, const Task& retry) {
    const bool is_change = access.use == Access::Use::change;
    if (!is_change && access.use != Access::Use::write) return true;
    Access write = access;
    if (is_change) write.length = 0;
    const uint64_t free = home_.free_units();
    const bool lacks_units = free < write.length / kUnitBytes + 2 && free < units_needed(access);
    if (is_change && !lacks_units) return true;
    if (!reclaimer_.prepare(write.length, retry)) return false;
    space_.open_reserve(lacks_units && (access.admitted || is_change));
    const bool has_room = headroom_.prepare(write, retry);
    space_.open_reserve(false);
    return has_room;
}

// A change needs units only for the shared ones that it covers in part.
uint64_t Disk::units_needed(const Access& access) {
    const Chunk* chunk = chunks_.in_memory({0, access.chunk});
    const Chunk* origin = chunks_.in_memory({0, access.origin});
    const uint64_t from = std::min(access.offset, kChunkSize);
    const uint64_t to = from + std::min(access.length, kChunkSize - from);
    uint64_t needed = 0;
    for (uint64_t at = from - from % kUnitBytes; at < to; at += kUnitBytes) {
        const auto number = static_cast<uint32_t>(at / kUnitBytes);
        const auto has_table = [number](const Chunk* one) {
            return one != nullptr &&
                   one->has_tables(number * kUnitBlocks, (number + 1) * kUnitBlocks);
        };
        const uint32_t unit = has_table(chunk) ? chunk->unit_of(number) : kNoUnit;
        const bool is_whole = at >= from && at + kUnitBytes <= to;
        if (access.use == Access::Use::change && (is_whole || unit == kNoUnit)) continue;
        if (is_whole && has_table(origin) && is_shareable(*origin, number, home_)) continue;
        if (unit == kNoUnit || home_.is_shared(unit)) ++needed;
    }
    return needed;
}

void Disk::queue_changed() {
    health_.note_stalled(queue().is_stalled());
    reclaimer_.wake();
    headroom_.wake();
}

DiskLoad Disk::load(uint64_t owner) const {
    const DiskQueue& queue = fs_.queue();
    return {queue.is_stalled(), queue.is_slow(), !queue.has_room_for_reads(owner), queue.is_full()};
}

// --- changes -------------------------------------------------------------------------------------

// All space in the log is taken before a change is admitted.
Status Disk::make_log_room(uint64_t bytes, bool may_use_reserve) {
    const Status made = log_.make_room(bytes, may_use_reserve);
    if (made.code() != Errc::busy && made.code() != Errc::nospc) return made;
    LFS_TRY(checkpoint_now());
    return log_.make_room(bytes, may_use_reserve);
}

Status Disk::write(WriteRecord record, Payload payload, Done done, std::vector<uint32_t>* bad) {
    if (!health_.ok()) return health_.error();
    LFS_TRY(check_record(record, payload));
    const uint64_t units = record.reserves ? record.length / kUnitBytes * sizeof(UnitAssign) : 0;
    const bool takes_space = record.kind == RecordKind::data || record.reserves;
    if (home_.any_shared())
        LFS_TRY(
            move_out(record.chunk, units_changed_in_part(record), record.admitted || !takes_space));
    const uint64_t bytes = record.kind == RecordKind::data ? record.length : 0;
    LFS_TRY(make_log_room(bytes + units + 4 * kBlock, !takes_space));
    const ChunkKey key{0, record.chunk};
    const bool create = record.kind == RecordKind::create;
    if (create && chunks_.has(key)) return Status(Errc::exist, "chunk " + key.id.to_string());
    if (create && record.lineage.family) allow_families(fs_, claimed_.identity);
    if (create) chunks_.create(key.id, record.name.epoch, record.lineage);
    LFS_ASSIGN(Chunk * chunk, chunks_.load(key));
    LFS_TRY(check_name(*chunk, record));
    Admission change(*chunk, health_, chunks_, blocks_, home_, options_.direct_min);
    space_.open_reserve(record.admitted);
    const Status planned = change.plan(record, payload, bad);
    space_.open_reserve(false);
    LFS_TRY(planned);
    headroom_.note_write(record.chunk, record.offset, payload.data.size());
    health_.writes.count(payload.data.size(), loop_.now());
    const bool whole = create || (record.kind == RecordKind::set_epoch && record.whole);
    if (whole) change.record().aux = chunks_.losses();
    change.record().change = std::move(record);
    return submit(change, std::move(done));
}

Status Disk::rewrite(
    ChunkId id, const BlockData& given, const WriteName& as_of, uint64_t length, Done done) {
    health_.writes.count(given.data.size(), loop_.now());
    if (!health_.ok()) return health_.error();
    LFS_TRY(check_copy(given, length));
    BlockData blocks = given;
    if (home_.any_shared()) {
        LFS_ASSIGN(Chunk* const before, chunks_.load({0, id}));
        const auto first = static_cast<uint32_t>(given.first_block);
        const auto end = first + static_cast<uint32_t>(given.plain.size());
        LFS_TRY(chunks_.load_pages(*before, first, end));
        if (given.replaces_bad) blocks = with_whole_units(given, *before, blocks_, home_);
        LFS_TRY(move_out(id, units_changed_in_part(*before, blocks, as_of), false));
    }
    LFS_TRY(make_log_room(blocks.data.size() + 4 * kBlock, false));
    LFS_ASSIGN(Chunk * chunk, chunks_.load({0, id}));
    if (!chunk->tracking && as_of < chunk->meta.applied) {
        return Status(Errc::conflict, "the copy is older than what was written here");
    }
    Admission change(*chunk, health_, chunks_, blocks_, home_, options_.direct_min);
    LFS_TRY(change.plan_copy(blocks, as_of));
    // A repair that was fetched earlier must not replace these blocks.
    if (chunk->tracking && !blocks.replaces_bad && !blocks.lost && as_of.sequence != 0) {
        for (uint32_t i = 0; i < blocks.plain.size(); ++i) {
            WriteName& newest = chunk->touched[static_cast<uint32_t>(blocks.first_block) + i];
            newest = std::max(newest, as_of);
        }
    }
    change.record().change.chunk = id;
    change.record().change.length = length;
    return submit(change, std::move(done));
}

// The chunk gets units of its own for those of these that it shares.
Status Disk::move_out(ChunkId id, std::vector<uint32_t> chunk_units, bool may_use_reserve) {
    if (chunk_units.empty()) return ok_status();
    LFS_TRY(make_log_room(chunk_units.size() * kUnitBytes, may_use_reserve));
    LFS_ASSIGN(Chunk * chunk, chunks_.load({0, id}));
    for (uint32_t unit : chunk_units)
        LFS_TRY(chunks_.load_pages(*chunk, unit * kUnitBlocks, (unit + 1) * kUnitBlocks));
    std::erase_if(chunk_units,
                  [&](uint32_t unit) { return !home_.is_shared(chunk->unit_of(unit)); });
    if (chunk_units.empty()) return ok_status();
    Admission change(*chunk, health_, chunks_, blocks_, home_, options_.direct_min);
    space_.open_reserve(may_use_reserve);
    const Status planned = change.plan_move_out(chunk_units);
    space_.open_reserve(false);
    LFS_TRY(planned);
    return submit(change, {});
}

Status Disk::submit(Admission& change, Done done) {
    LFS_TRY(change.write_direct(stats_));
    Chunk& chunk = change.chunk();
    const LogRecord& record = change.record();
    const uint64_t batch = log_.append(record, change.images(), &chunk);
    // A unit that the chunk moves out of may hold what an earlier write has replaced.
    const bool moves = record.change.kind == RecordKind::rewrite && !record.units.empty();
    const WriteName name = moves ? chunk.meta.applied : record.change.name;
    const bool undecided = name.sequence != 0 && name > chunk.meta.commit_point;
    for (uint32_t unit : chunk.apply(record, change.versions(batch), false)) {
        home_.free_to_limbo(unit, chunk.meta.chunk, undecided ? name : WriteName{});
    }
    chunks_.mark_dirty(chunk);
    for (const Run& run : record.runs) {
        bad_blocks_.written(chunk.meta.chunk, run.first, run.count);
        if (has_images(run.kind)) chunks_.keep_images(chunk, run, batch);
    }
    ++stats_.writes;
    log_.wait(std::move(done));
    return ok_status();
}

void Disk::note_commit(ChunkId id, const WriteName& point) {
    Chunk* chunk = chunks_.in_memory({0, id});
    if (!chunk || !health_.ok() || point <= chunk->meta.commit_point) return;
    chunk->advance_commit(point);
    chunks_.mark_dirty(*chunk);
    log_.note_commit(id);
}

Status Disk::remove(ChunkId id, Done done) {
    if (!health_.ok()) return health_.error();
    LFS_TRY(make_log_room(1024, true));
    LFS_TRY(chunks_.load({0, id}));
    LogRecord record;
    record.change.kind = RecordKind::remove;
    record.change.chunk = id;
    record.aux = chunks_.next_trash();
    record.wall = loop_.wall_now();
    log_.append(record);
    chunks_.move_to_trash(id, record.aux, record.wall);
    log_.forget_commit(id);
    bad_blocks_.written(id, 0, kChunkBlocks);
    log_.wait(std::move(done));
    reclaimer_.count_deleted();
    return ok_status();
}

Result<uint32_t> Disk::purge_trash(Nanos before, uint32_t max, Done done) {
    return reclaimer_.purge_trash(before, max, std::move(done));
}

// --- reads ---------------------------------------------------------------------------------------

Result<BlockData> Disk::read(ChunkId id,
                             uint64_t offset,
                             uint64_t length,
                             ReadView view,
                             std::vector<uint32_t>* bad,
                             uint64_t trash) {
    LFS_TRY(check_range(offset, length, kMaxIoBytes));
    LFS_ASSIGN(Chunk * chunk, chunks_.load({trash, id}));
    BlockData out;
    const auto first = static_cast<uint32_t>(offset / kBlock);
    const auto end = static_cast<uint32_t>((offset + length + kBlock - 1) / kBlock);
    out.first_block = first;
    if (length == 0) return out;
    Status pages = chunks_.load_pages(*chunk, first, end);
    if (!pages.is_ok()) {
        if (pages.code() == Errc::corrupt && bad) {
            for (uint32_t block = first; block < end; ++block) bad->push_back(block);
        }
        return pages;
    }
    const uint64_t bytes = uint64_t{end - first} * kBlock;
    std::vector<FileRange> ranges;
    blocks_.add_ranges(*chunk, first, end, view, ranges);
    const bool is_one_range = ranges.size() == 1 && ranges[0].length == bytes;
    out.data = is_one_range ? QueuedFiles::buffer_for(ranges[0]) : Buffer::allocate(bytes);
    const Nanos began = loop_.now();
    if (!Blocks::verify_fetched(*chunk, view, &out))
        LFS_TRY(blocks_.read(*chunk, first, view, out.data.mutable_view(), bad, &out));
    health_.reads.count(out.data.size(), began);
    ++stats_.reads;
    stats_.read_bytes += out.data.size();
    return out;
}

Result<std::vector<uint64_t>> Disk::block_checksums(ChunkId id, uint32_t first, uint32_t count) {
    if (first > kChunkBlocks || count > kChunkBlocks - first) {
        return Status(Errc::inval, "block range");
    }
    LFS_ASSIGN(Chunk * chunk, chunks_.load({0, id}));
    LFS_TRY(chunks_.load_pages(*chunk, first, first + count));
    std::vector<uint64_t> sums = chunk->newest_sums(first, count);
    if (chunks_.doubt(id) != Doubt::all) return sums;
    // The bytes on disk may be of another time than the table. Holes need no reading.
    std::vector<uint32_t> bad;
    for (auto run = sums.begin();;) {
        run = std::find_if_not(run, sums.end(), is_hole_sum);
        if (run == sums.end()) break;
        const auto end = std::find_if(run, sums.end(), is_hole_sum);
        Buffer blocks = Buffer::allocate(static_cast<uint64_t>(end - run) * kBlock);
        const uint32_t from = first + static_cast<uint32_t>(run - sums.begin());
        const Status status =
            blocks_.read(*chunk, from, ReadView::newest, blocks.mutable_view(), &bad);
        if (status.code() != Errc::corrupt) LFS_TRY(status);
        run = end;
    }
    for (uint32_t block : bad) sums[block - first] = ~sums[block - first];  // equal to nobody's
    return sums;
}

Result<Buffer> Disk::read_block_raw(ChunkId id, uint32_t block) {
    if (block >= kChunkBlocks) return Status(Errc::inval, "block number");
    LFS_ASSIGN(Chunk * chunk, chunks_.load({0, id}));
    LFS_TRY(chunks_.load_pages(*chunk, block, block + 1));
    Buffer out = Buffer::allocate(kBlock);
    LFS_TRY(blocks_.read_unverified(chunk->newest(block), out.mutable_view()));
    return out;
}

Result<std::vector<Extent>> Disk::extents(ChunkId id,
                                          uint64_t offset,
                                          uint64_t length,
                                          bool reserved_too) {
    LFS_TRY(check_range(offset, length, kChunkSize));
    LFS_ASSIGN(Chunk * chunk, chunks_.load({0, id}));
    const auto first = static_cast<uint32_t>(offset / kBlock);
    const auto end = std::min(static_cast<uint32_t>((offset + length + kBlock - 1) / kBlock),
                              chunk->end_block());
    LFS_TRY(chunks_.load_pages(*chunk, first, end));
    std::vector<Extent> out;
    for (uint32_t block = first; block < end; ++block) {
        if (reserved_too ? !chunk->takes_space(block) : chunk->is_hole(block)) continue;
        const uint64_t at = uint64_t{block} * kBlock;
        if (!out.empty() && out.back().offset + out.back().length == at) {
            out.back().length += kBlock;
        } else {
            out.push_back({at, kBlock});
        }
    }
    return out;
}

// --- after writing -------------------------------------------------------------------------------

void Disk::written() {
    last_write_ = loop_.now();
    checkpoints_.consider();
    arm_background();
    if (witness_timer_.running()) return;
    witness_timer_.start(kWitnessDelay, [this] { ignore(bear_witness(), "taken out"); });
}

Status Disk::flush() {
    LFS_TRY(log_.flush());
    LFS_TRY(bear_witness());
    scrub_.save_position();
    return queue().is_stalled() ? Status(Errc::timeout, "the disk does not respond") : fs_.block();
}

// Says outside of the log how far it was synced.
Status Disk::bear_witness() {
    if (!health_.ok()) return health_.error();
    return health_.require(witness_.note(wal_.last_synced()));
}

void Disk::arm_background() {
    if (background_timer_.running()) return;
    background_timer_.start(kBackgroundPeriod, [this] { background(); });
}

// Ballast, log segments and written home space are made ready while nobody waits.
void Disk::background() {
    if (!health_.ok()) return;
    if (loop_.now() - last_write_ < kIdleAfter || queue().has_users() || queue().is_writing())
        return arm_background();
    index_writer_.fill_ballast_later();
    if (headroom_.use_idle_time()) arm_background();
}

DiskInfo Disk::info() {
    DiskInfo info;
    info.dir = claimed_.identity.dir;
    info.uuid = claimed_.identity.uuid_text();
    info.state = health_.state();
    info.reason = health_.reason();
    info.space = space_.info();
    info.file_system = space_.file_system_id();
    info.missing = claimed_.missing;
    info.draining = draining;
    info.storage_class = storage_class();
    info.scrubbed_at = scrub_.completed_at();
    info.scrubbed_bytes = scrub_.verified_bytes();
    info.removed = health_.is_closed();
    info.chunks = chunks_.living();
    info.trash = chunks_.in_trash();
    info.counting = reclaimer_.is_counting();
    if (health_.ok()) info.log = log_.durable_batch();
    info.slow = health_.ok() && (queue().is_slow() || queue().is_stalled());
    return info;
}

void Disk::add_up(StoreStats& stats) const {
    stats.log_live_bytes += wal_.live_bytes();
    stats.home_syncs += home_.syncs();
    stats.blocking_calls += fs_.blocking_calls();
    stats.cached_bytes += chunks_.cached_bytes();
}

}  // namespace lumeofs::store
