// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/disk/reclaimer.h"

#include "chunkd/store/disk/trash_delay.h"

namespace lumeofs::store {
namespace {

constexpr size_t kPurgesAtOnce = 256;
constexpr uint64_t kLimboBytesMax = uint64_t{256} << 20;
constexpr Nanos kSurplusKept = 5 * kSecond;  // new writes may use it first

}  // namespace

bool Reclaimer::load_tables(const ChunkKey& key, const Task& retry) {
    const Access tables{key.id, 0, kChunkSize, Access::Use::tables, IoPriority::background};
    return disk_.prefetch.prepare(tables, retry, key.trash);
}

std::vector<uint32_t> Reclaimer::units_of(const ChunkKey& key) {
    std::vector<uint32_t> units;
    const Result<Chunk*> chunk = disk_.chunks.load(key);
    if (!chunk || !disk_.chunks.load_pages(**chunk, 0, kChunkBlocks).is_ok()) return units;
    for (const auto& page : (*chunk)->pages) {
        if (page) std::ranges::remove_copy(page->units(), std::back_inserter(units), kNoUnit);
    }
    return units;
}

void Reclaimer::count_deleted() {
    const Task retry = [this] {
        counting_ = false;
        count_deleted();
    };
    while (!counting_ && disk_.health.ok()) {
        const auto next = disk_.chunks.trash().upper_bound(counted_);
        if (next == disk_.chunks.trash().end()) return;
        const ChunkKey key = next->first;
        if (!disk_.home.any_shared()) {
            disk_.home.mark_unshared_deleted(next->second.summary().used_units);
        } else {
            counting_ = !load_tables(key, retry);
            if (counting_) return;
            for (const uint32_t unit : units_of(key)) disk_.home.mark_deleted(unit);
        }
        counted_ = key;
    }
}

void Reclaimer::uncount(const ChunkKey& key) {
    if (key > counted_) return;
    for (const uint32_t unit : units_of(key)) disk_.home.unmark_deleted(unit);
}

// Shared units make this an underestimate of the chunks needed; the next round takes more.
std::vector<ChunkKey> Reclaimer::oldest(uint64_t bytes, size_t max) const {
    std::vector<ChunkKey> keys;
    for (const auto& [key, entry] : disk_.chunks.trash()) {
        if (bytes == 0 || keys.size() >= max) break;
        bytes -= std::min(bytes, uint64_t{entry.summary().used_units} * kUnitBytes);
        keys.push_back(key);
    }
    return keys;
}

uint64_t Reclaimer::excess_garbage() {
    const DiskSpaceInfo space = disk_.space.info();
    if (is_pressed(space)) return UINT64_MAX;
    const uint64_t share = space.total_bytes / 100 * disk_.options.garbage_percent;
    const uint64_t garbage = disk_.home.garbage_units() * kUnitBytes;
    return garbage - std::min({garbage, share, space.free_bytes / 2});
}

Result<uint32_t> Reclaimer::purge_trash(Nanos before, uint32_t max, Done done) {
    if (!disk_.health.ok()) return disk_.health.error();
    std::vector<ChunkKey> due;
    if (max > 0 && purging_.size() < kPurgesAtOnce && !disk_.files.queue().is_stalled()) {
        const auto most = std::min<uint64_t>(max + purging_.size(), UINT32_MAX);
        due =
            disk_.chunks.removed_before(before, disk_.loop.wall_now(), static_cast<uint32_t>(most));
        if (auto excess = oldest(excess_garbage(), most); excess.size() > due.size())
            due = std::move(excess);
        std::erase_if(due, [this](const ChunkKey& key) { return purging_.contains(key); });
        due.resize(std::min<size_t>(due.size(), max));
    }
    purge_all(due, std::move(done));
    release_limbo();
    return_surplus();
    return static_cast<uint32_t>(due.size());
}

void Reclaimer::purge_all(const std::vector<ChunkKey>& keys, Done done) {
    const Task purged = [this,
                         any = !keys.empty(),
                         left = std::make_shared<size_t>(keys.size() + 1),
                         done = std::move(done)] {
        if (--*left > 0) return;
        // Chunks with unreadable tables were counted, but have freed nothing.
        if (disk_.chunks.in_trash() == 0) disk_.home.forget_deleted();
        disk_.loop.post([this] { wake(); });
        if (any && disk_.health.ok()) return disk_.log.wait(done);
        if (done)
            disk_.loop.post([done, why = any ? disk_.health.error() : Status()] { done(why); });
    };
    purging_.insert(keys.begin(), keys.end());
    for (const ChunkKey& key : keys) purge(key, purged);
    purged();
}

// An entry that cannot be purged now stays for the next round.
void Reclaimer::purge(const ChunkKey& key, const Task& done) {
    if (!load_tables(key, [=, this] { purge(key, done); })) return;
    purging_.erase(key);
    // A batch that is still gathering may point to the chunk's images.
    if (!disk_.log.is_durable(key.id)) ignore(disk_.log.flush(), "checked below");
    if (disk_.health.ok() && disk_.chunks.has(key) && disk_.make_log_room().is_ok()) {
        LogRecord record;
        record.change.kind = RecordKind::purge;
        record.change.chunk = key.id;
        record.aux = key.trash;
        disk_.log.append(record);
        disk_.log.wait({});
        uncount(key);
        const auto units = disk_.chunks.purge(key);
        for (size_t i = 0; units && i < units->size(); ++i) disk_.home.free_to_limbo((*units)[i]);
    }
    if (disk_.chunks.has(key)) failing_until_ = disk_.loop.now() + kSecond;
    done();
}

// Limbo ends with a checkpoint.
void Reclaimer::release_limbo() {
    if (!disk_.health.ok() || !disk_.home.has_limbo()) return;
    DiskSpaceInfo ready = disk_.space.info();
    ready.free_bytes -= disk_.home.reclaimable_units() * kUnitBytes;
    if (is_pressed(ready) || disk_.home.new_limbo_units() * kUnitBytes > kLimboBytesMax)
        disk_.checkpoints.start();
}

bool Reclaimer::prepare(uint64_t bytes, const Task& retry) {
    const Home& home = disk_.home;
    const uint64_t needed = std::min(bytes, kChunkSize) / kUnitBytes + 4;
    if (home.free_units() >= needed || home.reclaimable_units() == 0) return true;
    const uint64_t ready = home.free_units() + disk_.space.growing_room() / kUnitBytes;
    if (ready >= needed || disk_.checkpoints.lacks_space() || disk_.loop.now() < failing_until_)
        return true;
    waiting_.push_back(disk_.files.keep_fetched(retry));
    if (ready + home.new_limbo_units() < needed && home.garbage_units() > 0 && !is_purging())
        purge_all(oldest(kChunkSize, kPurgesAtOnce), {});
    if (disk_.health.ok() && home.new_limbo_units() > 0) disk_.checkpoints.start();
    return false;
}

void Reclaimer::wake() {
    for (const Task& retry : std::exchange(waiting_, {})) retry();
}

uint64_t Reclaimer::surplus() {
    if (!can_punch_ || !disk_.health.ok()) return 0;
    uint64_t kept = std::max(4 * disk_.options.home_step, 2 * disk_.options.fill_ahead);
    // On a full host, returned space cannot be taken back.
    if (disk_.space.growing_room() == 0) kept = std::max(kept, 2 * kChunkSize);
    const uint64_t unused = disk_.home.returnable_bytes();
    return unused - std::min(unused, kept);
}

// The queue runs a punch after the index that freed the range, like any write that reuses it.
void Reclaimer::return_surplus() {
    if (surplus() == 0) return surplus_since_.reset();
    if (!surplus_since_) surplus_since_ = disk_.loop.now();
    if (disk_.loop.now() - *surplus_since_ < kSurplusKept || std::exchange(returning_, true))
        return;
    disk_.files.queue().when_turn([this](const DiskQueue::Turn& turn) {
        const auto range = disk_.home.begin_return(std::min(surplus(), kChunkSize));
        returning_ = range.has_value();
        if (!range) return;
        disk_.files.punch(*range, [this, turn](Errc code) {
            can_punch_ = code != Errc::opnotsupp;
            // Afterwards, because a full disk has no space for the marker before.
            if (code == Errc::ok && !std::exchange(has_punched_, true))
                disk_.files.save_hint(disk_.home.holes_marker(), {});
            disk_.home.finish_return(can_punch_);
            returning_ = false;
            if (code != Errc::ok) surplus_since_.reset();
            wake();
            return_surplus();
        });
    });
}

}  // namespace lumeofs::store
