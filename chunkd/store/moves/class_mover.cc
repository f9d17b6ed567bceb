// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/moves/class_mover.h"

#include <algorithm>

#include "chunkd/store/disk/sharing.h"
#include "common/base/thin_out.h"

namespace lumeofs::store {
namespace {

constexpr size_t kClassMovesMax = 16;
constexpr uint64_t kSmallMoveBytes = 1 << 20;
constexpr ptrdiff_t kDisplacementsMax = 4;
constexpr size_t kMovedUnitsMax = size_t{1} << 17;  // beyond it, the nearest relatives must do
constexpr Nanos kDisplaceAgainAfter = 2 * kSecond;

// A chunk that arrives must be able to grow, or its next write would displace it again.
bool can_take(Disk& disk, uint64_t bytes) {
    return !disk.draining && disk.space().info().free_bytes >= bytes + kChunkSize;
}

}  // namespace

void ClassMover::place(ChunkId chunk, StorageClass wanted, const Placed& done) {
    if (!wanted || jobs_.contains(chunk)) {
        return loop_.post(lifetime_.guard([wanted, done] {
            wanted ? done(Status(Errc::busy, "it is already moving")) : done(0u);
        }));
    }
    Job& job = jobs_[chunk];
    job.wanted = wanted;
    job.done = done;
    loop_.post(starter(chunk));
}

bool ClassMover::displaces(Disk& disk, const Access& access, const Task& retry) {
    if (paused || access.use != Access::Use::write || disks_.size() < 2) return false;
    // The margin is for writes that are prepared and still wait for their primary.
    const uint64_t needed = std::min(access.length, kChunkSize) + kMaxIoBytes;
    if (disk.space().info().free_bytes >= needed || disk.units_needed(access) == 0) return false;
    std::erase_if(failed_at_, [now = loop_.now()](const auto& one) {
        return now - one.second >= kDisplaceAgainAfter;
    });
    const auto has_room = [&](const auto& other) {
        return other.get() != &disk && can_take(*other, 0);
    };
    if (failed_at_.contains(access.chunk) || std::ranges::none_of(disks_, has_room)) return false;
    // A drain may be moving the chunk, and other displacements may free enough.
    const auto is_displacement = [](const auto& one) { return !one.second.wanted; };
    if (!jobs_.contains(access.chunk) &&
        (gate_.is_moving(access.chunk) ||
         std::ranges::count_if(jobs_, is_displacement) >= kDisplacementsMax)) {
        loop_.after(20 * kMillisecond, lifetime_.guard(retry));
        return true;
    }
    const auto [job, is_new] = jobs_.try_emplace(access.chunk);
    job->second.writes.push_back(retry);
    if (job->second.move) job->second.move->hurry();
    if (is_new || std::erase(queued_, access.chunk) > 0) loop_.post(starter(access.chunk));
    return true;
}

std::vector<ChunkId> ClassMover::take_displaced(uint32_t group, size_t max) {
    std::set<ChunkId>& taken = reported_[group];
    const std::set<ChunkId> confirmed = std::exchange(taken, {});
    for (const auto& disk : disks_) {
        if (!disk->health().ok()) continue;
        disk->displaced().remove(confirmed);
        for (const ChunkId chunk : disk->displaced().chunks()) {
            if (group_of(chunk) == group && !jobs_.contains(chunk) && taken.size() < max)
                taken.insert(chunk);
        }
    }
    return {taken.begin(), taken.end()};
}

bool ClassMover::is_source(const Disk& disk) const {
    return std::ranges::any_of(jobs_,
                               [&disk](const auto& one) { return one.second.from.get() == &disk; });
}

std::shared_ptr<Disk> ClassMover::disk_of(ChunkId chunk) const {
    for (const auto& disk : disks_) {
        if (disk->health().ok() && disk->chunks().shows({0, chunk})) return disk;
    }
    return nullptr;
}

std::shared_ptr<Disk> ClassMover::choose_target(const Job& job,
                                                ChunkId chunk,
                                                const Lineage& lineage) const {
    std::shared_ptr<Disk> best;
    std::tuple<bool, bool, bool, bool, double> best_rank;  // the lowest wins
    for (const auto& disk : disks_) {
        if (disk == job.from || (job.wanted && disk->storage_class() != job.wanted)) continue;
        uint64_t coming = job.bytes;
        for (const auto& [id, other] : jobs_) coming += other.to == disk ? other.bytes : 0;
        if (!can_take(*disk, coming)) continue;
        const DiskSpaceInfo space = disk->space().info();
        const std::tuple rank{
            disk->load().stalled,
            disk->storage_class() != job.from->storage_class(),
            disk->chunks().relatives(chunk, lineage, 0).empty(),
            disk->load().slow,
            double(space.used_bytes + coming) / double(space.used_bytes + space.free_bytes)};
        if (best && best_rank <= rank) continue;
        best = disk;
        best_rank = rank;
    }
    return best;
}

Task ClassMover::starter(ChunkId chunk) {
    return lifetime_.guard([this, chunk] { start(chunk); });
}

void ClassMover::start(ChunkId chunk) {
    Job& job = jobs_.at(chunk);
    const std::shared_ptr<Disk> from = disk_of(chunk);
    if (!from) return finish(chunk, Status(Errc::not_found, "no chunk " + chunk.to_string()));
    if (job.wanted && from->storage_class() == job.wanted) return finish(chunk, 0u);
    if (paused || from->load().stalled)
        return finish(chunk, Status(Errc::busy, "its disk is not ready"));
    const bool is_urgent = !job.writes.empty();
    if (!is_urgent && moving_families_.size() >= kClassMovesMax) return queued_.push_back(chunk);
    const IoPriority priority = is_urgent ? IoPriority::user : IoPriority::background;
    if (!from->prepare({chunk, 0, kChunkSize, Access::Use::tables, priority}, starter(chunk)))
        return;
    const Result<uint32_t> blocks = from->chunks().used_blocks(chunk);
    const Result<Chunk*> source = from->chunks().load({0, chunk});
    if (!blocks || !source) return finish(chunk, blocks ? source.status() : blocks.status());
    // Relatives from cluster format 1 have no lineage, and are found by their shared units.
    Lineage lineage = (*source)->meta.lineage;
    const ChunkId group = lineage.family ? ChunkId{} : Sharing::group(*from, {0, chunk});
    if (group) lineage = {group, ChunkTable::kGroupBranch};
    job.family = lineage.family ? lineage.family : chunk;
    if (!is_urgent && moving_families_.contains(job.family)) return queued_.push_back(chunk);
    job.bytes = uint64_t{*blocks} * kBlockSize;
    // Large chunks leave a disk in use one at a time, so that the pauses of a move go to the users.
    const bool yields = !is_urgent && job.bytes > kSmallMoveBytes;
    const auto is_large_move = [&from](const auto& one) {
        return one.second.from == from && one.second.bytes > kSmallMoveBytes;
    };
    if (yields && ChunkMove::can_wait_for_users(*from) && std::ranges::any_of(jobs_, is_large_move))
        return queued_.push_back(chunk);
    job.from = from;
    job.to = choose_target(job, chunk, lineage);
    if (!job.to) return finish(chunk, Status(Errc::nospc, "no disk of that class has space"));
    if (job.to->load().stalled) return finish(chunk, Status(Errc::busy, "a disk does not respond"));
    if (group) job.to->chunks().add_to_family(chunk, lineage);
    if (!job.wanted) {
        job.to->displaced().add(chunk);
        reported_[group_of(chunk)].erase(chunk);  // an earlier report does not cover this move
    }
    moving_families_.insert(job.family);
    MovedUnits& moved = moved_[from->health().disk()];
    moved.is_hint = true;
    thin_out_if_full(moved.owners, kMovedUnitsMax);
    job.move = std::make_unique<ChunkMove>(
        ChunkMove::Parts{loop_, gate_, from, job.to, moved, rate_},
        chunk,
        false,
        [this, chunk](const Status& status) { arrived(chunk, status); });
    if (is_urgent) job.move->hurry();
    if (yields) job.move->yield_to_users();
}

void ClassMover::arrived(ChunkId chunk, const Status& status) {
    const Job& job = jobs_.at(chunk);
    moving_families_.erase(moving_families_.find(job.family));
    for (const ChunkId next : std::exchange(queued_, {})) loop_.post(starter(next));
    if (status.code() == Errc::nodata && disk_of(chunk)) {
        job.from->discard(chunk, [] {});
    } else if (status.code() == Errc::nodata) {
        job.from->chunks().set_hidden(chunk, false);
        if (rolled_back) rolled_back();
    }
    if (!status.is_ok()) return finish(chunk, status);
    if (job.wanted && job.to->storage_class() != job.wanted)
        return finish(chunk, Status(Errc::again, "the class of its target has changed"));
    finish(chunk, std::max(1u, static_cast<uint32_t>(job.bytes / kBlockSize)));
}

void ClassMover::finish(ChunkId chunk, const Result<uint32_t>& blocks) {
    Job& job = jobs_.at(chunk);
    if (!job.wanted && !blocks) failed_at_[chunk] = loop_.now();
    for (const Task& write : job.writes) loop_.post(lifetime_.guard(write));
    const Placed done = std::move(job.done);
    jobs_.erase(chunk);
    if (done) done(blocks);
}

}  // namespace lumeofs::store
