// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/disk_set.h"

#include <fmt/format.h>

#include "chunkd/store/disk/disk.h"
#include "common/base/assert.h"

namespace lumeofs::store {

// Shared with the worker, which keeps it if it hangs.
struct DiskSet::Job {
    StoreOptions options;
    std::function<Status()> prepare;
    Result<ClaimedDisk> claimed = Errc::canceled;
    std::shared_ptr<Disk> disk = {};
    Result<bool> lost_data = Errc::canceled;
};

DiskSet::DiskSet(ChunkStore& store, Task chunks_changed)
    : store_(store), loop_(store.loop_), chunks_changed_(std::move(chunks_changed)) {}

DiskSet::~DiskSet() = default;

void DiskSet::open(const std::string& dir,
                   uint64_t seed,
                   std::function<Status()> prepare,
                   Done done) {
    LFS_ASSERT(!openings_.contains(dir));
    const auto job = std::make_shared<Job>(Job{store_.options_, std::move(prepare)});
    job->options.seed = seed;
    Opening& opening = openings_[dir];
    opening = {job, std::move(done), store_.fs_.make_workers(store_.loop_, dir)};
    opening.workers->limit_waits(kSecond, nullptr);
    const auto claim = [job, dir, &fs = store_.fs_] {
        job->claimed = claim_disk(fs, job->options, dir);
        return false;
    };
    opening.workers->run(claim, [this, dir] { loop_.post([this, dir] { claimed(dir); }); });
}

uint32_t DiskSet::number_for(const std::string& dir) const {
    const std::vector<DiskInfo> disks = store_.disks();
    return static_cast<uint32_t>(std::ranges::find(disks, dir, &DiskInfo::dir) - disks.begin());
}

void DiskSet::claimed(const std::string& dir) {
    Opening& opening = openings_.at(dir);
    const std::shared_ptr<Job> job = opening.job;
    if (!job->claimed) return opened(dir, job->claimed.status());
    opening.uuid = job->claimed->identity.uuid_text();
    std::string twin;
    for (const DiskInfo& other : store_.disks()) {
        if (other.dir != dir && !other.removed && other.uuid == opening.uuid) twin = other.dir;
    }
    for (const auto& [other_dir, other] : openings_) {
        if (other_dir != dir && other.uuid == opening.uuid) twin = other_dir;
    }
    if (!twin.empty()) {
        job->claimed = Errc::canceled;  // releases its lock
        return opened(dir,
                      Status(Errc::config, fmt::format("{} and {} are the same disk", twin, dir)));
    }
    job->disk = std::make_shared<Disk>(store_.fs_,
                                       store_.loop_,
                                       store_.options_,
                                       number_for(dir),
                                       std::move(*job->claimed),
                                       store_.stats_);
    const auto recover = [job] {
        job->lost_data = job->disk->recover_on_worker();
        if (!job->lost_data) return false;
        if (const Status status = job->prepare(); !status.is_ok()) job->lost_data = status;
        return false;
    };
    const Task recovered = [this, dir] { opened(dir, openings_.at(dir).job->lost_data.status()); };
    opening.workers->run(recover, [this, recovered] { loop_.post(recovered); });
}

void DiskSet::opened(const std::string& dir, const Status& status) {
    // The status may belong to the job.
    const Task answer = [done = std::move(openings_.at(dir).done), status] { done(status); };
    if (!status.is_ok()) drop(dir);
    answer();
}

void DiskSet::drop(const std::string& dir) { openings_.erase(dir); }

Status DiskSet::attach(const std::string& dir) {
    const std::shared_ptr<Disk> disk = std::move(openings_.at(dir).job->disk);
    const bool lost_data = *openings_.at(dir).job->lost_data;
    drop(dir);
    // Another disk may have been attached since this one was claimed.
    const uint32_t number = number_for(dir);
    disk->health().renumber(number);
    store_.disks_.resize(std::max(store_.disks_.size(), size_t{number} + 1));
    store_.due_.resize(store_.disks_.size());
    store_.disks_[number] = disk;
    Status status = disk->health().require(disk->start_recovered(lost_data));
    const bool has_chunks = status.is_ok() && disk->chunks().living() > 0;
    if (has_chunks) resolve_doubles(*disk);
    write_records();
    if (has_chunks) chunks_changed_();
    return status;
}

// By the rule of a start (ChunkStore::drop_doubles), but the older copies go in the background.
void DiskSet::resolve_doubles(Disk& arrived) {
    std::vector<ChunkListing> copies;
    arrived.chunks().list({}, UINT32_MAX, copies);
    std::map<Disk*, std::set<ChunkId>> older;
    for (const auto& disk : store_.disks_) {
        if (disk.get() == &arrived || !disk->health().ok()) continue;
        for (const ChunkListing& copy : copies) {
            ChunkTable& table = disk->chunks();
            if (!table.shows({0, copy.chunk})) continue;
            std::vector<ChunkListing> present;
            table.list(ChunkId{copy.chunk.value - 1}, 1, present);
            const bool wins = copy.is_newer_than(present.front());
            Disk* loser = wins ? disk.get() : &arrived;
            loser->chunks().set_hidden(copy.chunk, true);
            older[loser].insert(copy.chunk);
        }
    }
    for (const auto& disk : store_.disks_) disk->discard_all(std::move(older[disk.get()]));
}

void DiskSet::write_records() {
    const std::string text = disk_record_text(store_.disks());
    for (const auto& disk : store_.disks_)
        disk->files().save_hint(disk->health().dir() + "/disks", Bytes(text.begin(), text.end()));
}

std::shared_ptr<Disk> DiskSet::placeholder(size_t number, const std::string& dir) const {
    ClaimedDisk nothing;
    nothing.identity.dir = dir;
    auto disk = std::make_shared<Disk>(store_.fs_,
                                       store_.loop_,
                                       store_.options_,
                                       static_cast<uint32_t>(number),
                                       std::move(nothing),
                                       store_.stats_);
    disk->close();
    return disk;
}

void DiskSet::close(size_t number, Task done) {
    const std::shared_ptr<Disk> disk = store_.disks_[number];
    const bool had_chunks = disk->chunks().living() > 0;
    disk->close();
    store_.disks_[number] = placeholder(number, disk->health().dir());
    write_records();
    if (had_chunks) chunks_changed_();
    await_unused(closing_.insert(closing_.end(), disk), done);
}

void DiskSet::probe(const Task& done) {
    const auto left = std::make_shared<size_t>(1);
    const Task answered = [left, done] {
        if (*left > 0 && --*left == 0) done();
    };
    for (const auto& disk : store_.disks_) {
        if (!disk->health().ok() || disk->queue().is_stalled()) continue;
        ++*left;
        disk->probe().run();
        disk->queue().when_written(answered);
    }
    loop_.post(answered);
    loop_.after(2 * DiskQueue::kStalledAfter, [left, done] {
        if (std::exchange(*left, 0) > 0) done();
    });
}

// Its queue has posted all callbacks, which run before a timer does. Moves let go of it later.
void DiskSet::await_unused(std::list<std::shared_ptr<Disk>>::iterator disk, const Task& done) {
    constexpr Nanos kPollEvery = 50 * kMillisecond;
    const bool is_unused = disk->use_count() == 1;
    loop_.after(kPollEvery, [this, disk, done, is_unused] {
        if (!is_unused) return await_unused(disk, done);
        closing_.erase(disk);
        done();
    });
}

}  // namespace lumeofs::store
