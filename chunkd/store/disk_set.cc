// SPDX-License-Identifier: Apache-2.0
#include "chunkd/store/disk_set.h"

#include <fmt/format.h>

#include "chunkd/store/disk.h"
#include "common/base/assert.h"

namespace lumeofs::store {

struct DiskSet::Opening {
    std::string dir;
    StoreOptions options;
    std::function<Status()> commit;
    Done done;
    Result<ClaimedDisk> claimed = Errc::canceled;
    std::shared_ptr<Disk> disk = {};
    Result<bool> lost_data = Errc::canceled;
    std::unique_ptr<IoWorkers> workers = {};  // last: its jobs use the other fields
};

DiskSet::DiskSet(ChunkStore& store, Task chunks_changed)
    : store_(store), loop_(store.loop_), chunks_changed_(std::move(chunks_changed)) {}

DiskSet::~DiskSet() = default;

void DiskSet::open(const std::string& dir,
                   uint64_t seed,
                   std::function<Status()> commit,
                   Done done) {
    LFS_ASSERT(!opening_);
    opening_ = std::make_unique<Opening>(
        Opening{dir, store_.options_, std::move(commit), std::move(done)});
    opening_->options.seed = seed;
    opening_->workers = store_.fs_.make_workers(store_.loop_, dir);
    const auto claim = [&job = *opening_, &fs = store_.fs_] {
        job.claimed = claim_disk(fs, job.options, job.dir);
        return false;
    };
    opening_->workers->run(claim, [this] { loop_.post([this] { claimed(); }); });
}

void DiskSet::claimed() {
    Opening& job = *opening_;
    if (!job.claimed) return finish(job.claimed.status());
    const std::vector<DiskInfo> disks = store_.disks();
    for (const DiskInfo& other : disks) {
        if (other.dir == job.dir || other.removed ||
            other.uuid != job.claimed->identity.uuid_text())
            continue;
        const std::string text = fmt::format("{} and {} are the same disk", other.dir, job.dir);
        return finish(Status(Errc::config, text));
    }
    const auto number = std::ranges::find(disks, job.dir, &DiskInfo::dir) - disks.begin();
    job.disk = std::make_shared<Disk>(store_.fs_,
                                      store_.loop_,
                                      store_.options_,
                                      static_cast<uint32_t>(number),
                                      std::move(*job.claimed),
                                      store_.stats_);
    const auto recover = [&job] {
        job.lost_data = job.disk->recover_on_worker();
        if (!job.lost_data) return false;
        if (const Status status = job.commit(); !status.is_ok()) job.lost_data = status;
        return false;
    };
    job.workers->run(recover, [this] { loop_.post([this] { recovered(); }); });
}

void DiskSet::recovered() {
    if (!opening_->lost_data) return finish(opening_->lost_data.status());
    const std::shared_ptr<Disk> disk = opening_->disk;
    const size_t number = disk->health().disk();
    store_.disks_.resize(std::max(store_.disks_.size(), number + 1));
    store_.due_.resize(store_.disks_.size());
    store_.disks_[number] = disk;
    const Status status = disk->health().require(disk->start_recovered(*opening_->lost_data));
    const bool has_chunks = status.is_ok() && disk->chunks().living() > 0;
    if (has_chunks) resolve_doubles(*disk);
    write_records();
    if (has_chunks) chunks_changed_();
    finish(status);
}

void DiskSet::finish(const Status& status) {
    // The status may belong to the job.
    const Task answer = [done = std::move(opening_->done), status] { done(status); };
    opening_.reset();
    answer();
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
            Disk* loser = copy.is_newer_than(present.front()) ? disk.get() : &arrived;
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
