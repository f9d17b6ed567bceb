// SPDX-License-Identifier: Apache-2.0
// The store as a whole: opening, and finding the disk of a chunk. All else is in Disk.
#include "chunkd/store/chunk_store.h"

#include <algorithm>
#include <tuple>

#include "chunkd/store/disk/disk.h"
#include "chunkd/store/files/identity.h"
#include "chunkd/store/moves/class_mover.h"
#include "common/base/log.h"
#include "common/env/shortage.h"

namespace lumeofs::store {
namespace {

constexpr uint64_t kSegmentMin = kMaxIoBytes + (uint64_t{512} << 10);

Status check_options(const StoreOptions& options) {
    auto bad = [](const char* what) { return Status(Errc::config, what); };
    if (options.dirs.empty()) return bad("no data directory is configured");
    if (options.wal_segment_size < kSegmentMin || options.wal_segment_size % kBlockSize != 0) {
        return bad("wal_segment_size must be a multiple of 4096 of at least 4.5 MiB");
    }
    if (options.wal_max_size < 4 * options.wal_segment_size) {
        return bad("wal_max_size must be at least four times wal_segment_size");
    }
    const uint64_t unit_group = 64 * uint64_t{kUnitBytes};
    if (options.home_file_size == 0 || options.home_file_size % unit_group != 0 ||
        options.home_step < kUnitBytes || options.home_step > options.home_file_size) {
        return bad("home_file_size must be a multiple of 1 MiB and not below home_step");
    }
    if (options.reserve_percent > 50) return bad("reserve_percent must be at most 50");
    return ok_status();
}

}  // namespace

ChunkStore::ChunkStore(FileSystem& fs, Loop& loop, StoreOptions options)
    : fs_(fs),
      loop_(loop),
      options_(std::move(options)),
      gate_(std::make_unique<MoveGate>(loop)),
      class_mover_(std::make_unique<ClassMover>(loop, disks_, *gate_)) {}

ChunkStore::~ChunkStore() = default;

Result<std::unique_ptr<ChunkStore>> ChunkStore::open(FileSystem& fs,
                                                     Loop& loop,
                                                     StoreOptions options) {
    LFS_TRY(check_options(options));
    std::unique_ptr<ChunkStore> store(new ChunkStore(fs, loop, std::move(options)));
    LFS_ASSIGN(auto claimed, claim_disks(fs, store->options_));
    for (ClaimedDisk& item : claimed) {
        const auto number = static_cast<uint32_t>(store->disks_.size());
        store->disks_.push_back(std::make_shared<Disk>(
            fs, loop, store->options_, number, std::move(item), store->stats_));
    }
    store->due_.resize(claimed.size());
    LFS_TRY(store->open_disks());
    store->drop_doubles();
    if (!store->usable()) return Status(Errc::io, "no usable disk is left");
    return store;
}

// All disks recover in parallel.
Status ChunkStore::open_disks() {
    std::vector<Result<bool>> lost(disks_.size(), false);
    for (size_t i = 0; i < disks_.size(); ++i) {
        const auto recover = [&result = lost[i], &disk = *disks_[i]] {
            result = disk.recover();
            return false;
        };
        disks_[i]->queue().workers().run(recover, [] {});
    }
    for (const auto& disk : disks_) disk->queue().workers().wait();
    Status first_error;
    for (size_t i = 0; i < disks_.size(); ++i) {
        const Status status = lost[i].is_ok() ? disks_[i]->start(*lost[i]) : lost[i].status();
        // The disk is of another release, or the process is at its limits: no disk has failed.
        if (status.code() == Errc::config || is_shortage(status.code())) return status;
        if (status.is_ok()) continue;
        if (first_error.is_ok()) first_error = status;
        disks_[i]->health().take_out(
            status.code() == Errc::corrupt ? DiskState::damaged : DiskState::failed, status);
    }
    return usable() ? ok_status() : first_error;
}

Disk* ChunkStore::find(ChunkId chunk) const {
    for (const auto& disk : disks_) {
        if (disk->health().ok() && disk->chunks().shows({0, chunk})) return disk.get();
    }
    return nullptr;
}

bool ChunkStore::lost(ChunkId chunk) const {
    return std::any_of(disks_.begin(), disks_.end(), [chunk](const auto& disk) {
        return !disk->health().ok() && disk->chunks().shows({0, chunk});
    });
}

// A disk that failed once may work again after a restart, and hold copies that were made anew on
// another one meanwhile, under a later configuration.
void ChunkStore::drop_doubles() {
    std::map<ChunkId, ChunkListing> newest;
    std::vector<ChunkListing> older;
    if (disks_.size() == 1) return;
    for (const auto& disk : disks_) {
        if (!disk->health().ok()) continue;
        std::vector<ChunkListing> all;
        disk->chunks().list(ChunkId{}, UINT32_MAX, all);
        for (const ChunkListing& one : all) {
            auto [it, first] = newest.emplace(one.chunk, one);
            if (first) continue;
            const bool newer = one.is_newer_than(it->second);
            older.push_back(newer ? it->second : one);
            if (newer) it->second = one;
        }
    }
    for (const ChunkListing& one : older) {
        LFS_LOG(warn,
                "chunk {}: the copy of epoch {} on disk {} goes to the trash; disk {} has another",
                one.chunk.value,
                one.epoch.value,
                one.disk,
                newest.at(one.chunk).disk);
        // A disk that cannot let go of it must not serve it.
        const Status status = disks_[one.disk]->remove(one.chunk, {});
        if (!status.is_ok()) disks_[one.disk]->health().take_out(DiskState::failed, status);
    }
}

Status ChunkStore::absent(ChunkId chunk) const {
    if (lost(chunk)) {
        return Status(Errc::io, "the disk of chunk " + chunk.to_string() + " was taken offline");
    }
    return Status(Errc::not_found, "no chunk " + chunk.to_string());
}

size_t ChunkStore::disks_in_use() const {
    return static_cast<size_t>(
        std::ranges::count_if(disks_, [](const auto& disk) { return disk->health().ok(); }));
}

Result<Disk*> ChunkStore::usable_disk_of(ChunkId chunk) const {
    Disk* disk = find(chunk);
    if (!disk) return absent(chunk);
    return disk;
}

Status ChunkStore::write(WriteRecord record,
                         Payload payload,
                         Done done,
                         std::vector<uint32_t>* bad_blocks) {
    done = gate_->acknowledgement(record.chunk, std::move(done));
    if (Disk* disk = find(record.chunk)) {
        return disk->write(std::move(record), std::move(payload), std::move(done), bad_blocks);
    }
    if (record.kind != RecordKind::create) return absent(record.chunk);
    return create(record, done);
}

// Disks with space, best first. They take turns in proportion to their free space, and one with
// active streams lets others go ahead. A clone stays with its origin, whose blocks it can share.
std::vector<Disk*> ChunkStore::disks_for_new(ChunkId origin, StorageClass wanted) const {
    std::vector<std::pair<std::tuple<bool, bool, bool, bool, bool, bool, double>, Disk*>> ranked;
    for (size_t i = 0; i < disks_.size(); ++i) {
        Disk* disk = disks_[i].get();
        const uint64_t free = disk->space().info().free_bytes;
        if (free == 0) continue;
        const DiskLoad load = disk->load();
        const auto busy = double(disk->streams());
        // Equal disks keep their order, so that consecutive chunks get different ones. A tie would
        // go to the disk that has been emptiest, which is the one that has just had its turn.
        const double phase = double(i) / double(disks_.size());
        const bool has_origin = origin && disk->chunks().shows({0, origin});
        ranked.push_back({{load.stalled,
                           free < kChunkSize,
                           disk->draining && !has_origin,
                           !has_origin,
                           wanted && disk->storage_class() != wanted,
                           load.slow,
                           free < kChunkSize ? -double(free) : busy + phase - due_[i]},
                          disk});
    }
    std::ranges::stable_sort(ranked, {}, [](const auto& one) { return one.first; });
    std::vector<Disk*> disks;
    for (const auto& one : ranked) disks.push_back(one.second);
    return disks;
}

// Only the disks that competed for the chunk earn a share of it.
void ChunkStore::count_new_chunk(const Disk& chosen, StorageClass wanted) {
    constexpr double kDueMax = 8;  // a disk that was passed over does not get all new chunks
    std::vector<double> free;
    double sum = 1;
    for (const auto& disk : disks_) {
        const bool competes = !disk->draining &&
                              (chosen.storage_class() != wanted || disk->storage_class() == wanted);
        sum += free.emplace_back(competes ? double(disk->space().info().free_bytes) : 0);
    }
    for (size_t i = 0; i < disks_.size(); ++i) {
        const double taken = disks_[i].get() == &chosen ? 1 : 0;
        due_[i] = std::clamp(due_[i] + free[i] / sum - taken, -kDueMax, kDueMax);
    }
}

// One disk that refuses is no reason to do without the others.
Status ChunkStore::create(const WriteRecord& record, const Done& done) {
    if (!usable()) return Status(Errc::io, "no usable disk");
    Status result(Errc::nospc, "no disk has space for a new chunk");
    for (Disk* disk : disks_for_new(record.origin, record.storage_class)) {
        if (disk->chunks().has({0, record.chunk})) {
            result = Status(Errc::busy, "an earlier copy of the chunk is being discarded");
            continue;
        }
        result = disk->write(record, {}, done, nullptr);
        if (result.code() == Errc::io || result.code() == Errc::nospc) continue;
        count_new_chunk(*disk, record.storage_class);
        break;
    }
    return result;
}

bool ChunkStore::prepare(const Access& access, const Task& retry) {
    if (!gate_->admits(access, retry)) return false;
    if (Disk* disk = find(access.chunk))
        return disk->prepare(access, retry) && !class_mover_->displaces(*disk, access, retry);
    if (access.use != Access::Use::write) return true;
    const std::vector<Disk*> disks = disks_for_new(access.origin, access.storage_class);
    return disks.empty() || disks.front()->prepare(access, retry);
}

DiskLoad ChunkStore::load(ChunkId chunk, uint64_t owner) const {
    if (const Disk* disk = find(chunk)) return disk->load(owner);
    const std::vector<Disk*> disks = disks_for_new({}, {});
    return disks.empty() ? DiskLoad{} : disks.front()->load();
}

void ChunkStore::note_pause(Nanos pause) {
    for (const auto& disk : disks_) disk->queue().note_pause(pause);
}

bool ChunkStore::await_durable(ChunkId chunk, Done done) {
    Disk* disk = find(chunk);
    if (disk == nullptr || (disk->log().is_durable(chunk) && !gate_->is_deferring(chunk)))
        return false;
    disk->log().wait(gate_->acknowledgement(chunk, std::move(done)));
    return true;
}

bool ChunkStore::is_purging() const { return std::ranges::any_of(disks_, &Disk::is_purging); }

void ChunkStore::note_commit(ChunkId chunk, const WriteName& commit_point) {
    if (Disk* disk = find(chunk)) disk->note_commit(chunk, commit_point);
}

Status ChunkStore::remove(ChunkId chunk, Done done) {
    LFS_ASSIGN(Disk * disk, usable_disk_of(chunk));
    return disk->remove(chunk, gate_->acknowledgement(chunk, std::move(done)));
}

Result<uint32_t> ChunkStore::purge_trash(Nanos before, uint32_t max, Done done) {
    // One answer for all disks: the last one to be durable gives it.
    auto left = std::make_shared<size_t>(0);
    auto worst = std::make_shared<Status>();
    auto part = [left, worst, done = std::move(done)](const Status& status) {
        if (!status.is_ok()) *worst = status;
        if (--*left == 0 && done) done(*worst);
    };
    uint32_t purged = 0;
    std::vector<Disk*> usable;
    for (const auto& disk : disks_) {
        if (disk->health().ok()) usable.push_back(disk.get());
    }
    if (usable.empty()) return Status(Errc::io, "no usable disk");
    *left = usable.size();
    for (Disk* disk : usable) {
        auto count = disk->purge_trash(before, max - purged, part);
        if (!count.is_ok()) {
            loop_.post([part, status = count.status()] { part(status); });
            continue;
        }
        purged += *count;
    }
    return purged;
}

Status ChunkStore::flush() {
    Status result;
    for (const auto& disk : disks_) {
        if (!disk->health().ok()) continue;
        if (Status status = disk->flush(); !status.is_ok()) result = status;
    }
    return result;
}

Status ChunkStore::checkpoint_now() {
    Status result;
    for (const auto& disk : disks_) {
        if (!disk->health().ok()) continue;
        if (Status status = disk->checkpoint_now(); !status.is_ok()) result = status;
    }
    return result;
}

void ChunkStore::begin_checkpoint() {
    for (const auto& disk : disks_) {
        if (disk->health().ok() && !disk->checkpoints().running()) disk->checkpoints().start();
    }
}

bool ChunkStore::is_checkpointing() const {
    return std::any_of(disks_.begin(), disks_.end(), [](const auto& disk) {
        return disk->checkpoints().running();
    });
}

Status ChunkStore::rewrite_blocks(
    ChunkId chunk, const BlockData& blocks, const WriteName& as_of, uint64_t length, Done done) {
    LFS_ASSIGN(Disk * disk, usable_disk_of(chunk));
    return disk->rewrite(
        chunk, blocks, as_of, length, gate_->acknowledgement(chunk, std::move(done)));
}

void ChunkStore::track_writes(ChunkId chunk, bool on) {
    auto disk = usable_disk_of(chunk);
    if (!disk.is_ok()) return;
    auto loaded = (*disk)->chunks().load({0, chunk});
    if (!loaded.is_ok()) return;
    (*loaded)->tracking = on ? ++tracking_periods_ : 0;
    (*loaded)->touched.clear();
}

uint64_t ChunkStore::tracking_period(ChunkId chunk) const {
    Disk* disk = find(chunk);
    const Chunk* found = disk != nullptr ? disk->chunks().in_memory({0, chunk}) : nullptr;
    return found != nullptr ? found->tracking : 0;
}

Result<std::vector<uint64_t>> ChunkStore::block_checksums(ChunkId chunk,
                                                          uint32_t first,
                                                          uint32_t count) {
    LFS_ASSIGN(Disk * disk, usable_disk_of(chunk));
    return disk->block_checksums(chunk, first, count);
}

Result<Buffer> ChunkStore::read_block_raw(ChunkId chunk, uint32_t block) {
    LFS_ASSIGN(Disk * disk, usable_disk_of(chunk));
    return disk->read_block_raw(chunk, block);
}

Result<BlockData> ChunkStore::read(ChunkId chunk,
                                   uint64_t offset,
                                   uint64_t length,
                                   ReadView view,
                                   std::vector<uint32_t>* bad_blocks) {
    LFS_ASSIGN(Disk * disk, usable_disk_of(chunk));
    return disk->read(chunk, offset, length, view, bad_blocks);
}

Result<std::vector<Extent>> ChunkStore::extents(ChunkId chunk,
                                                uint64_t offset,
                                                uint64_t length,
                                                bool reserved_too) {
    LFS_ASSIGN(Disk * disk, usable_disk_of(chunk));
    return disk->extents(chunk, offset, length, reserved_too);
}

bool ChunkStore::has(ChunkId chunk) const { return find(chunk) != nullptr; }

Doubt ChunkStore::doubt(ChunkId chunk) const {
    Disk* disk = find(chunk);
    return disk ? disk->chunks().doubt(chunk) : Doubt::none;
}

Status ChunkStore::expect_log(const std::string& disk_uuid, uint64_t log) {
    for (const auto& disk : disks_) {
        if (disk->info().uuid == disk_uuid) return disk->expect_log(log);
    }
    return Status(Errc::not_found, "no disk " + disk_uuid);
}

Result<ChunkMeta> ChunkStore::meta(ChunkId chunk) {
    LFS_ASSIGN(Disk * disk, usable_disk_of(chunk));
    LFS_ASSIGN(Chunk * loaded, disk->chunks().load({0, chunk}));
    return loaded->meta;
}

Result<uint32_t> ChunkStore::used_blocks(ChunkId chunk) {
    LFS_ASSIGN(Disk * disk, usable_disk_of(chunk));
    return disk->chunks().used_blocks(chunk);
}

Result<std::vector<InDoubt>> ChunkStore::in_doubt(ChunkId chunk) {
    LFS_ASSIGN(Disk * disk, usable_disk_of(chunk));
    LFS_ASSIGN(Chunk * loaded, disk->chunks().load({0, chunk}));
    return std::vector<InDoubt>(loaded->in_doubt.begin(), loaded->in_doubt.end());
}

Result<bool> ChunkStore::undecided(ChunkId chunk, uint64_t offset, uint64_t length) {
    LFS_ASSIGN(Disk * disk, usable_disk_of(chunk));
    LFS_ASSIGN(Chunk * loaded, disk->chunks().load({0, chunk}));
    return std::any_of(loaded->in_doubt.begin(), loaded->in_doubt.end(), [&](const InDoubt& item) {
        if (item.kind == RecordKind::truncate) return offset + length > item.length;
        return item.offset < offset + length && offset < item.offset + item.length;
    });
}

std::vector<ChunkId> ChunkStore::chunks_in_doubt() const {
    std::vector<ChunkId> out;
    for (const auto& disk : disks_) {
        if (disk->health().ok()) disk->chunks().list_in_doubt(out);
    }
    std::sort(out.begin(), out.end());
    return out;
}

Result<std::vector<SessionWrites>> ChunkStore::session_writes(ChunkId chunk) {
    LFS_ASSIGN(Disk * disk, usable_disk_of(chunk));
    LFS_ASSIGN(Chunk * loaded, disk->chunks().load({0, chunk}));
    return loaded->sessions;
}

void ChunkStore::forget_session(ChunkId chunk, SessionId session) {
    if (Disk* disk = find(chunk)) disk->chunks().forget_session(chunk, session);
}

std::vector<ChunkListing> ChunkStore::list(ChunkId after, uint32_t max) const {
    std::vector<ChunkListing> out;
    for (const auto& disk : disks_) {
        if (disk->health().ok()) disk->chunks().list(after, max, out);
    }
    std::sort(out.begin(), out.end(), [](const ChunkListing& a, const ChunkListing& b) {
        return a.chunk < b.chunk;
    });
    if (out.size() > max) out.resize(max);
    return out;
}

uint64_t ChunkStore::chunk_count() const {
    uint64_t count = 0;
    for (const auto& disk : disks_) {
        count += disk->health().ok() ? disk->chunks().living() : 0;
    }
    return count;
}

std::vector<TrashEntry> ChunkStore::trash(uint32_t max) const {
    std::vector<TrashEntry> out;
    for (const auto& disk : disks_)
        disk->chunks().list_trash(max - static_cast<uint32_t>(out.size()), out);
    return out;
}

StorageClass ChunkStore::class_of(ChunkId chunk) const {
    const Disk* disk = find(chunk);
    return disk ? disk->storage_class() : StorageClass();
}

void ChunkStore::place(ChunkId chunk, StorageClass wanted, const Placed& done) {
    class_mover_->place(chunk, wanted, done);
}

std::vector<ChunkId> ChunkStore::take_displaced(uint32_t group, size_t max) {
    return class_mover_->take_displaced(group, max);
}

std::vector<DiskInfo> ChunkStore::disks() const {
    std::vector<DiskInfo> out;
    for (const auto& disk : disks_) out.push_back(disk->info());
    return out;
}

DiskSpaceInfo ChunkStore::space() const {
    DiskSpaceInfo sum;
    const bool any_stays = std::ranges::any_of(
        disks_, [](const auto& disk) { return disk->health().ok() && !disk->draining; });
    uint64_t moving = 0;
    for (const auto& disk : disks_) {
        const DiskSpaceInfo one = disk->space().info();
        sum.used_bytes += one.used_bytes;
        if (disk->draining && any_stays) {
            moving += one.used_bytes;
            continue;
        }
        sum.total_bytes += one.total_bytes;
        sum.free_bytes += one.free_bytes;
        sum.reserved_bytes += one.reserved_bytes;
    }
    sum.free_bytes -= std::min(sum.free_bytes, moving);
    return sum;
}

bool ChunkStore::has_missing_disk() const {
    return std::ranges::any_of(disks_, [](const auto& disk) { return disk->is_missing(); });
}

bool ChunkStore::usable() const {
    return std::any_of(
        disks_.begin(), disks_.end(), [](const auto& disk) { return disk->health().ok(); });
}

void ChunkStore::save_beside(const std::string& path, View bytes) {
    for (const auto& disk : disks_) {
        if (parent_dir(disk->health().dir()) == parent_dir(path))
            disk->files().save_hint(path, Bytes(bytes.begin(), bytes.end()));
    }
}

StoreStats ChunkStore::stats() const {
    StoreStats now = stats_;
    for (const auto& disk : disks_) disk->add_up(now);
    return now;
}

const DiskIo& ChunkStore::reads(size_t disk) const { return disks_[disk]->health().reads; }
const DiskIo& ChunkStore::writes(size_t disk) const { return disks_[disk]->health().writes; }

Nanos ChunkStore::disk_time() const {
    Nanos sum = 0;
    for (size_t i = 0; i < disks_.size(); ++i)
        sum += reads(i).times.ever().sum + writes(i).times.ever().sum;
    return sum;
}

Nanos ChunkStore::disk_p99() const {
    Nanos slowest = 0;
    for (size_t i = 0; i < disks_.size(); ++i) {
        Histogram both = reads(i).times.lately(loop_.now());
        both.add(writes(i).times.lately(loop_.now()));
        slowest = std::max(slowest, both.quantile(0.99));
    }
    return slowest;
}

Result<BlockData> ChunkStore::read_from_disk(ChunkId chunk,
                                             uint64_t offset,
                                             uint64_t length,
                                             std::vector<uint32_t>* bad_blocks) {
    LFS_ASSIGN(Disk * disk, usable_disk_of(chunk));
    disk->blocks().bypass_cache(true);
    Result<BlockData> blocks = disk->read(chunk, offset, length, ReadView::newest, bad_blocks);
    disk->blocks().bypass_cache(false);
    return blocks;
}

std::vector<BadBlock> ChunkStore::scrub(uint32_t max_blocks) {
    std::vector<BadBlock> out;
    uint32_t looked_at = 0;
    for (size_t tried = 0; tried <= disks_.size() && looked_at < max_blocks; ++tried) {
        if (scrub_disk_ >= disks_.size()) break;
        if (disks_[scrub_disk_]->scrub().go_on(max_blocks, &looked_at, out)) ++scrub_disk_;
    }
    if (scrub_disk_ >= disks_.size()) scrub_disk_ = 0;
    return out;
}

Result<std::vector<uint32_t>> ChunkStore::check_tables(ChunkId chunk) {
    LFS_ASSIGN(Disk * disk, usable_disk_of(chunk));
    return disk->scrub().check_tables(chunk);
}

void ChunkStore::scrub_anew() {
    scrub_disk_ = 0;
    for (const auto& disk : disks_) disk->scrub().begin_anew();
}

void ChunkStore::scrub_step(size_t disk,
                            bool remember,
                            const std::function<void(const ScrubProgress&)>& done) {
    if (remember) disks_[disk]->scrub().save_position();
    disks_[disk]->scrub().step(done);
}

uint64_t ChunkStore::scrub_rounds() const {
    uint64_t rounds = UINT64_MAX;
    for (const auto& disk : disks_) rounds = std::min(rounds, disk->scrub().rounds());
    return rounds;
}

std::vector<BadBlock> ChunkStore::quarantine() const {
    std::vector<BadBlock> out;
    for (const auto& disk : disks_) disk->bad_blocks().list(out);
    return out;
}

}  // namespace lumeofs::store
