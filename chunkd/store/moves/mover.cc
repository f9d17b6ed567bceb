// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/moves/mover.h"

#include <fmt/format.h>

#include <algorithm>
#include <list>

#include "chunkd/store/moves/class_mover.h"
#include "chunkd/store/moves/move_plan.h"
#include "common/base/lifetime.h"

namespace lumeofs::store {
namespace {

using Disks = std::vector<std::shared_ptr<Disk>>;

constexpr size_t kLanesMax = 16;
constexpr int kGroupsPerTask = 32;
constexpr Nanos kSweepPause = kSecond;
constexpr Nanos kRepairPatience = 10 * kSecond;  // before unreadable blocks move as they are
constexpr double kBalanceTolerance = 0.02;

bool takes_chunks(Disk& disk) { return disk.health().ok() && !disk.draining; }

// The bytes that the disk would hold if all of its class were equally full.
double fair_bytes(const Disks& disks, Disk& disk) {
    double used = 0, capacity = 1;
    for (const auto& one : disks) {
        if (!takes_chunks(*one) || one->storage_class() != disk.storage_class()) continue;
        const DiskSpaceInfo space = one->space().info();
        used += static_cast<double>(space.used_bytes);
        capacity += static_cast<double>(space.used_bytes + space.free_bytes);
    }
    const DiskSpaceInfo own = disk.space().info();
    return used / capacity * static_cast<double>(own.used_bytes + own.free_bytes);
}

double excess_bytes(const Disks& disks, Disk& disk) {
    return static_cast<double>(disk.space().info().used_bytes) - fair_bytes(disks, disk);
}

bool is_overfull(const Disks& disks, Disk& disk) {
    return takes_chunks(disk) &&
           excess_bytes(disks, disk) > kBalanceTolerance * fair_bytes(disks, disk) + kUnitBytes;
}

bool has_relative(Disk& disk, const MoveGroup& group) {
    const ChunkKey& first = group.chunks.front();
    return (first.trash != 0 && disk.chunks().shows({0, first.id})) ||
           !disk.chunks().relatives(group.chunks.back().id, group.lineage, 0).empty();
}

}  // namespace

class Mover::Sweeps {
public:
    Sweeps(Loop& loop, ChunkStore& store, const Disks& all, MoveGate& gate, Task rolled_back)
        : disks(all),
          loop_(loop),
          store_(store),
          gate_(gate),
          rolled_back_(std::move(rolled_back)) {}

    void restart();  // after a change of what is wanted
    bool is_source(const Disk& disk) const { return source_.get() == &disk; }
    MoveProgress progress() const;

    const Disks& disks;
    bool balancing = false, paused = false;

private:
    struct Lane {
        MoveGroup group;
        std::shared_ptr<Disk> target;
        MovedUnits moved = {};
        std::set<ChunkId> tried = {};
        std::unique_ptr<ChunkMove> move = {};
    };
    using LaneAt = std::list<Lane>::iterator;

    void pump();
    bool begin_sweep();
    bool is_sweep_wanted() const;
    void end_sweep();
    uint64_t bytes_in_transit(const Disk* target) const;  // null: to any disk
    std::shared_ptr<Disk> choose_target(const MoveGroup& group) const;
    void advance(LaneAt lane);
    void arrived(LaneAt lane, ChunkId chunk, const Status& status);

    Loop& loop_;
    ChunkStore& store_;
    MoveGate& gate_;
    const Task rolled_back_;
    std::shared_ptr<Disk> source_;
    std::optional<MovePlan> plan_;
    bool drains_ = false, is_scanning_ = false;
    size_t next_source_ = 0;
    std::set<size_t> balanced_;
    std::list<Lane> lanes_;
    std::map<ChunkId, Nanos> damaged_since_;
    Status failure_, obstacle_;  // of this sweep, and of the last one
    Nanos began_ = 0;
    uint64_t moved_ = 0;
    Rate chunk_rate_, byte_rate_;
    Timer pause_{loop_};
    Lifetime lifetime_;
};

void Mover::Sweeps::restart() {
    if (!source_ && !pause_.running()) moved_ = 0;
    balanced_.clear();
    failure_ = obstacle_ = {};
    pause_.start(0, [this] { pump(); });
}

void Mover::Sweeps::pump() {
    if (is_scanning_ || pause_.running() || (!source_ && (paused || !begin_sweep()))) return;
    for (int count = 0; is_sweep_wanted() && !plan_->is_finished(); ++count) {
        if (lanes_.size() >= kLanesMax || bytes_in_transit(nullptr) >= kChunkSize) return;
        if (count == kGroupsPerTask) return pause_.start(kMillisecond, [this] { pump(); });
        std::optional<MoveGroup> group = plan_->next(lifetime_.guard([this] {
            is_scanning_ = false;
            pump();
        }));
        is_scanning_ = !group && !plan_->is_finished();
        if (is_scanning_) return;
        if (!group) break;
        if (std::shared_ptr<Disk> target = choose_target(*group)) {
            lanes_.push_back({std::move(*group), std::move(target)});
            loop_.post(lifetime_.guard([this, lane = std::prev(lanes_.end())] { advance(lane); }));
        } else if (drains_) {
            failure_ = Status(Errc::nospc, "no other disk of this server responds and has space");
        }
    }
    if (lanes_.empty()) end_sweep();
}

bool Mover::Sweeps::begin_sweep() {
    bool any_draining = false;
    for (size_t tried = 0; tried < disks.size() && !source_; ++tried) {
        const auto& disk = disks[next_source_++ % disks.size()];
        if (!disk->draining || !disk->health().ok()) continue;
        any_draining = true;
        if (disk->chunks().living() > 0) source_ = disk;
    }
    drains_ = source_ != nullptr;
    if (!drains_) obstacle_ = {};
    for (size_t number = 0; balancing && number < disks.size() && !source_; ++number) {
        if (is_overfull(disks, *disks[number]) && balanced_.insert(number).second)
            source_ = disks[number];
    }
    if (!source_) {
        balancing = false;
        damaged_since_.clear();
        // A draining disk still gets new chunks while no other disk can take them.
        if (any_draining) pause_.start(kSweepPause, [this] { pump(); });
        return false;
    }
    plan_.emplace(loop_, store_, *source_);
    failure_ = {};
    began_ = loop_.now();
    return true;
}

bool Mover::Sweeps::is_sweep_wanted() const {
    if (paused || !source_->health().ok()) return false;
    if (drains_) return source_->draining;
    return balancing && std::ranges::none_of(disks, [](const auto& disk) {
               return disk->draining && disk->health().ok() && disk->chunks().living() > 0;
           });
}

// A sweep that has failed is repeated, but for at most half of the time.
void Mover::Sweeps::end_sweep() {
    const bool is_complete = plan_->is_finished();
    if (!drains_ && !is_complete) balanced_.erase(source_->health().disk());
    obstacle_ = drains_ && is_complete && source_->chunks().living() > 0 ? failure_ : Status();
    plan_.reset();
    source_.reset();
    const Nanos pause = std::clamp(loop_.now() - began_, kSweepPause, kMinute);
    pause_.start(obstacle_.is_ok() ? kMillisecond : pause, [this] { pump(); });
}

uint64_t Mover::Sweeps::bytes_in_transit(const Disk* target) const {
    uint64_t bytes = 0;
    for (const Lane& lane : lanes_) {
        if (target == nullptr || lane.target.get() == target) bytes += lane.group.bytes;
    }
    return bytes;
}

std::shared_ptr<Disk> Mover::Sweeps::choose_target(const MoveGroup& group) const {
    std::shared_ptr<Disk> best;
    std::tuple<bool, bool, bool, double> best_rank;  // the lowest wins
    for (const auto& disk : disks) {
        const uint64_t coming = bytes_in_transit(disk.get());
        if (disk == source_ || !takes_chunks(*disk) || disk->load().stalled ||
            disk->space().info().free_bytes <= group.bytes + coming)
            continue;
        const std::tuple rank{disk->storage_class() != source_->storage_class(),
                              !has_relative(*disk, group),
                              disk->load().slow,
                              excess_bytes(disks, *disk) + static_cast<double>(coming)};
        if (best && best_rank <= rank) continue;
        best = disk;
        best_rank = rank;
    }
    if (!best || drains_) return best;
    const auto [changes_class, lacks_relative, is_slow, target_excess] = best_rank;
    if (changes_class) return nullptr;
    // An interrupted group is completed. Other moves must bring both disks closer to their share.
    if (group.chunks.front().trash != 0 && !lacks_relative) return best;
    const double excess =
        excess_bytes(disks, *source_) - static_cast<double>(bytes_in_transit(nullptr));
    const double gap = std::min(excess, -target_excess);
    return !is_slow && static_cast<double>(group.bytes) < 2 * gap ? best : nullptr;
}

void Mover::Sweeps::advance(LaneAt lane) {
    std::deque<ChunkKey>& chunks = lane->group.chunks;
    for (; !chunks.empty() && chunks.front().trash != 0; chunks.pop_front()) {
        const ChunkKey key = chunks.front();
        const Access tables{key.id, 0, kChunkSize, Access::Use::tables, IoPriority::background};
        const Task retry = lifetime_.guard([this, lane] { advance(lane); });
        if (!source_->prefetch().prepare(tables, retry, key.trash)) return;
        lane->moved.note(*source_, key);
    }
    if (chunks.empty() || !source_->health().ok() || !takes_chunks(*lane->target)) {
        lanes_.erase(lane);
        return pump();
    }
    const ChunkId id = chunks.front().id;
    lane->tried.insert(id);
    const auto damaged = damaged_since_.find(id);
    lane->move = std::make_unique<ChunkMove>(
        ChunkMove::Parts{loop_, gate_, source_, lane->target, lane->moved, byte_rate_},
        id,
        damaged != damaged_since_.end() && loop_.now() - damaged->second >= kRepairPatience,
        [this, lane, id](const Status& status) { arrived(lane, id, status); });
}

void Mover::Sweeps::arrived(LaneAt lane, ChunkId chunk, const Status& status) {
    MoveGroup& group = lane->group;
    group.chunks.pop_front();
    if (status.is_ok()) {
        ++moved_;
        chunk_rate_.add(1, loop_.now());
    } else if (status.code() != Errc::not_found && failure_.code() != Errc::nospc) {
        failure_ = Status(status.code(), fmt::format("chunk {}: {}", chunk.value, status.text()));
    }
    if (status.code() == Errc::corrupt && drains_) damaged_since_.try_emplace(chunk, loop_.now());
    if (status.code() == Errc::nodata && store_.has(chunk)) {
        source_->discard(chunk, [] {});
    } else if (status.code() == Errc::nodata) {
        source_->chunks().set_hidden(chunk, false);
        rolled_back_();
    }
    // Copy-on-write may have added to the family since the scan. Before its end, relatives may
    // still get a lane of their own.
    if (group.chunks.empty() && status.is_ok() && plan_->is_scanned()) {
        for (const ChunkId other : source_->chunks().relatives(chunk, group.lineage, 0)) {
            if (lane->tried.insert(other).second && !plan_->has_listed(other))
                group.chunks.push_back({0, other});
        }
    }
    lane->move.reset();
    advance(lane);
}

MoveProgress Mover::Sweeps::progress() const {
    MoveProgress now{.is_active = balancing || !lanes_.empty(),
                     .obstacle = obstacle_,
                     .moved = moved_,
                     .chunks_per_second = chunk_rate_.per_second(loop_.now()),
                     .bytes_per_second = byte_rate_.per_second(loop_.now())};
    for (const auto& disk : disks) {
        const uint64_t used = disk->space().info().used_bytes, chunks = disk->chunks().living();
        if (disk->draining && disk->health().ok()) {
            now.is_active = now.is_active || chunks > 0;
            now.left += chunks;
            now.bytes_left += used;
        } else if (balancing && is_overfull(disks, *disk)) {
            const double excess = excess_bytes(disks, *disk);
            now.left += static_cast<uint64_t>(excess / static_cast<double>(used) *
                                              static_cast<double>(chunks));
            now.bytes_left += static_cast<uint64_t>(excess);
        }
    }
    return now;
}

Mover::Mover(ChunkStore& store, Task rolled_back)
    : class_mover_(*store.class_mover_),
      sweeps_(
          std::make_unique<Sweeps>(store.loop_, store, store.disks_, *store.gate_, rolled_back)) {
    class_mover_.paused = false;
    class_mover_.rolled_back = std::move(rolled_back);
}

Mover::~Mover() {
    class_mover_.paused = true;
    class_mover_.rolled_back = nullptr;
}

void Mover::set_class(size_t disk, StorageClass assigned) {
    sweeps_->disks[disk]->assigned_class = assigned;
}

void Mover::set_draining(size_t disk, bool draining) {
    if (std::exchange(sweeps_->disks[disk]->draining, draining) != draining) sweeps_->restart();
}

bool Mover::is_empty(size_t disk) const {
    Disk& one = *sweeps_->disks[disk];
    return one.chunks().living() == 0 && one.chunks().hidden().empty() &&
           !sweeps_->is_source(one) && !class_mover_.is_source(one);
}

void Mover::set_balancing(bool balancing) {
    if (std::exchange(sweeps_->balancing, balancing) || balancing) sweeps_->restart();
}

void Mover::set_paused(bool paused) {
    class_mover_.paused = paused;
    if (!std::exchange(sweeps_->paused, paused) || paused) return;
    const auto is_draining = [](const auto& disk) { return disk->draining; };
    if (sweeps_->balancing || std::ranges::any_of(sweeps_->disks, is_draining)) sweeps_->restart();
}

bool Mover::is_balancing() const { return sweeps_->balancing; }
MoveProgress Mover::progress() const { return sweeps_->progress(); }

}  // namespace lumeofs::store
