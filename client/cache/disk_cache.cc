// SPDX-License-Identifier: Apache-2.0
#include "client/cache/disk_cache.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "common/base/log.h"

namespace lumeofs::client {
namespace {

constexpr uint64_t kSlabsMin = 8, kSlabBytesWanted = uint64_t{8} << 20;
// These bound the index's memory: an extent for so many bytes, but at least so many extents.
constexpr uint64_t kBytesPerExtent = uint64_t{32} << 10, kExtentsMin = uint64_t{1} << 20;
constexpr uint64_t kCacheQueueBytes = uint64_t{64} << 20, kCacheBatchBytes = uint64_t{4} << 20;
constexpr uint64_t kRowsPerLoad = 4'096;
constexpr size_t kCacheReadsMax = 32;
constexpr size_t kPiecesPerHit = 32;  // a range with more is fetched, and stored in one piece
constexpr uint64_t kDiskReserveShare = 20, kDiskReserveMax = uint64_t{4} << 30;
constexpr Nanos kCacheReadPatience = kSecond, kCacheChangePatience = 10 * kSecond;
constexpr Nanos kLockRetry = kSecond, kReopenPause = kMinute;
constexpr uint64_t kSilentLockAttempts = 60;      // a predecessor may take so long
constexpr Nanos kFreedSpaceDelay = 30 * kSecond;  // btrfs, XFS and ZFS show freed space late
constexpr Nanos kSlabIdle = kDay;                 // longer than a scan, or eviction would be LRU
constexpr const char* kStalled = "its disk does not respond in time";

// The cache leaves some of its disk to other programs.
Status check_reserve(FileSystem& files, const std::string& dir, uint64_t bytes) {
    LFS_ASSIGN(const DiskSpace space, files.space(dir));
    const uint64_t reserve = std::min(space.total_bytes / kDiskReserveShare, kDiskReserveMax);
    return space.free_bytes >= reserve + bytes ? ok_status() : Status(Errc::nospc);
}

std::vector<DataRange> gaps_between(const std::vector<ExtentIndex::Piece>& pieces,
                                    DataRange whole) {
    std::vector<DataRange> taken;
    taken.reserve(pieces.size());
    for (const ExtentIndex::Piece& piece : pieces) taken.push_back(piece.range);
    return all_but(std::move(taken), whole);
}

uint64_t bytes_of_records(const std::vector<CacheRecord>& records) {
    uint64_t bytes = 0;
    for (const CacheRecord& record : records) bytes += record.data.size();
    return bytes;
}

bool is_missing_or_invalid(Errc code) {
    return code == Errc::noent || code == Errc::inval || code == Errc::corrupt;
}

std::string cache_problem(const Status& why) {
    if (why.code() == Errc::busy) return "another mount uses its directory";
    if (why.code() == Errc::nospc) return "its disk is nearly full";
    return why.text().empty() ? why.to_string() : std::string(why.text());
}

}  // namespace

std::string DiskCacheStatus::text() const {
    return fmt::format("disk_cache bytes {} hits {} misses {} read_errors {}{}{}{}\n",
                       bytes,
                       hits,
                       misses,
                       read_errors,
                       is_loading ? " loading" : "",
                       problem.empty() ? "" : " problem: ",
                       problem);
}

DiskCache::DiskCache(Loop& loop, Prng random, DiskCacheOptions options)
    : loop_(loop),
      random_(random),
      options_(std::move(options)),
      slots_(static_cast<uint32_t>(
          std::clamp<uint64_t>(options_.bytes / kSlabBytesWanted, kSlabsMin, kSlabsMax))),
      slab_bytes_(std::min(options_.bytes / slots_, Slab::kBytesMax)),
      slab_rows_(std::max(slab_bytes_ / kBytesPerExtent, kExtentsMin / slots_)),
      index_([this](const CachedExtent& extent) {
          if (state_ == State::ready) withdrawn_[extent.slot()].push_back(extent);
      }),
      workers_(options_.files->make_workers(loop, options_.directory)) {
    workers_->limit_waits(kCacheReadPatience, nullptr);
    open();
}

DiskCacheStatus DiskCache::status() const {
    DiskCacheStatus status = status_;
    for (uint32_t slot = 0; slot < slots_; ++slot) status.bytes += index_.bytes_in(slot);
    status.extents = index_.size();
    status.is_loading = is_loading();
    if (is_stalled()) status.problem = kStalled;
    return status;
}

// --- jobs

template <typename Work, typename Answer>
void DiskCache::run(Work work, Answer done, Task late_read) {
    struct Job {
        std::optional<Work> work;
        std::optional<std::invoke_result_t<Work&>> result = {};
        bool is_late = false;
    };
    const auto job = std::make_shared<Job>(Job{std::move(work)});
    size_t* const late_jobs = late_read ? &late_reads_ : &late_changes_;
    const Nanos patience = late_read ? kCacheReadPatience : kCacheChangePatience;
    const TimerId timer =
        loop_.after(patience, [this, waiting = std::weak_ptr(job), late_jobs, late_read] {
            if (const auto late = waiting.lock()) late->is_late = true;
            ++*late_jobs;
            report(kStalled);
            if (late_read) late_read();
            advance();
        });
    const auto step = [job] {
        if (job->work) job->result.emplace((*job->work)());
        job->work.reset();
        return false;
    };
    workers_->run(step, [this, job, late_jobs, timer, done = std::move(done)] {
        loop_.cancel(timer);
        if (job->is_late) --*late_jobs;
        if (job->result) done(std::move(*job->result));
        advance();
    });
}

// A fault that comes and goes is logged once.
void DiskCache::report(std::string problem) {
    if (problem == logged_problem_) return;
    LFS_LOG(warn,
            "the cache in {} has a problem, so more reads go to the cluster: {}",
            options_.directory,
            problem);
    logged_problem_ = std::move(problem);
}

// After each event. A callback may come back here.
void DiskCache::advance() {
    start_waiting_reads();
    const auto is_settled = [this](uint64_t queued) {
        if (state_ == State::closed || late_changes_ > 0) return true;
        return state_ == State::ready && !is_changing_ && withdrawn_.empty() &&
               consumed_bytes_ >= queued;
    };
    // Between two changes too, or steady insertions would starve the waiters.
    for (const bool may_change : {false, true}) {
        if (may_change && state_ == State::ready && !is_changing_) start_change();
        while (!settling_.empty() && is_settled(settling_.front().first)) {
            const Task done = std::move(settling_.front().second);
            settling_.pop_front();
            done();
        }
    }
}

void DiskCache::when_settled(Task done) {
    settling_.emplace_back(queued_bytes_, std::move(done));
    advance();
}

// --- the directory

void DiskCache::open() {
    if (status_.problem.empty()) state_ = State::loading;
    auto work = [options = options_, slots = slots_, most = slab_bytes_]() -> Result<Directory> {
        FileSystem& files = *options.files;
        Directory directory{options.directory, nullptr, {}};
        if (options.prepare) {
            LFS_ASSIGN(directory.path, options.prepare());
        } else {
            LFS_TRY(files.make_dirs(directory.path));
        }
        LFS_ASSIGN(directory.lock, files.lock(directory.path + "/lock"));
        for (uint32_t slot = 0; slot < kSlabsMax; ++slot) {
            const auto slab = slot < slots ? Slab::open(files, directory.path, slot, most)
                                           : Result<std::shared_ptr<Slab>>(Errc::noent);
            if (!slab && !is_missing_or_invalid(slab.code())) return slab.status();
            if (!slab) Slab::remove(files, directory.path, slot);
            directory.slabs.push_back(slab ? *slab : nullptr);
        }
        return directory;
    };
    run(std::move(work), [this](Result<Directory> opened) {
        if (!opened) return close(opened.status());
        directory_ = std::move(*opened);
        state_ = State::loading;
        status_.problem.clear();
        lock_attempts_ = 0;
        uses_.fill({loop_.now(), 0});
        load(0, 0);
    });
}

// Reads hit as soon as their rows are loaded.
void DiskCache::load(uint32_t slot, uint64_t first_row) {
    // Each extent may have a second row, which withdraws it.
    const auto rows_of = [this](const auto& slab) {
        return slab ? std::min(slab->rows(), 2 * slab_rows_) : 0;
    };
    for (; slot < slots_ && first_row >= rows_of(directory_.slabs[slot]); ++slot) first_row = 0;
    if (slot == slots_) {
        state_ = State::ready;
        return;
    }
    run([slab = directory_.slabs[slot],
         first_row] { return slab->read_rows(first_row, kRowsPerLoad); },
        [this, slot, first_row](const Result<std::vector<CachedExtent>>& rows) {
            if (!rows) return load(slot + 1, 0);
            for (const CachedExtent& row : *rows) {
                uses_[slot].stored_bytes += row.length;
                row.length > 0 ? index_.add(slot, row) : index_.remove(slot, row);
            }
            load(slot, first_row + kRowsPerLoad);
        });
}

void DiskCache::close(const Status& why) {
    const bool is_locked = why.code() == Errc::busy;
    state_ = State::closed;
    status_.problem = cache_problem(why);
    if (!is_locked || ++lock_attempts_ > kSilentLockAttempts) report(status_.problem);
    for (uint32_t slot = 0; slot < slots_; ++slot) index_.drop_slab(slot);
    withdrawn_.clear();
    drop_queue();
    run([directory = std::exchange(directory_, {})] { return directory.slabs.size(); },
        [this, is_locked](size_t) {
            loop_.after(is_locked ? kLockRetry : kReopenPause, [this] { open(); });
        });
}

// --- reads

std::vector<DataRange> DiskCache::missing(const CacheKey& key, DataRange range) {
    return gaps_between(index_.find(key.name, range), range);
}

void DiskCache::read(const CacheKey& key, DataRange range, Found done) {
    try_read(key, range, loop_.now() + kCacheReadPatience, std::move(done));
}

// A read that has not started by the deadline is a miss.
void DiskCache::try_read(const CacheKey& key, DataRange range, Nanos deadline, Found done) {
    std::vector<ExtentIndex::Piece> pieces = index_.find(key.name, range);
    const bool is_there = !is_stalled() && loop_.now() < deadline &&
                          pieces.size() <= kPiecesPerHit && gaps_between(pieces, range).empty();
    if (is_there && running_reads_ >= kCacheReadsMax) {
        waiting_reads_.emplace_back(deadline, [=, this] { try_read(key, range, deadline, done); });
        return;
    }
    Found counted = [this, range, done = std::move(done)](const std::optional<Buffer>& data) {
        ++(data ? status_.hits : status_.misses);
        (data ? status_.hit_bytes : status_.miss_bytes) += range.length;
        done(data);
    };
    is_there ? start_read(key, std::move(pieces), once(std::move(counted))) : counted(std::nullopt);
}

// It needs no timer: each running read ends or is overdue within kCacheReadPatience.
void DiskCache::start_waiting_reads() {
    while (!waiting_reads_.empty() && (running_reads_ < kCacheReadsMax || is_stalled() ||
                                       loop_.now() >= waiting_reads_.front().first)) {
        const Task again = std::move(waiting_reads_.front().second);
        waiting_reads_.pop_front();
        again();
    }
}

void DiskCache::start_read(const CacheKey& key,
                           std::vector<ExtentIndex::Piece> pieces,
                           Found done) {
    struct Outcome {
        Buffer data;
        Status status = {};
        CachedExtent failed = {};
    };
    std::vector<std::shared_ptr<Slab>> slabs;
    uint64_t length = 0;
    for (const ExtentIndex::Piece& piece : pieces) {
        slabs.push_back(directory_.slabs[piece.extent.slot()]);
        uses_[piece.extent.slot()].used_at = loop_.now();
        length += piece.range.length;
    }
    auto work = [key, length, pieces = std::move(pieces), slabs = std::move(slabs)] {
        Outcome outcome{Buffer::allocate(length)};
        MutableView left = outcome.data.mutable_view();
        for (size_t i = 0; i < pieces.size() && outcome.status.is_ok(); ++i) {
            outcome.status = slabs[i]->read(key, pieces[i], left.first(pieces[i].range.length));
            outcome.failed = pieces[i].extent;
            left = left.subspan(pieces[i].range.length);
        }
        return outcome;
    };
    const auto ended = [this, done](Outcome outcome) {
        --running_reads_;
        if (outcome.status.is_ok()) return done(std::move(outcome.data));
        if (status_.read_errors++ == 0) report(cache_problem(outcome.status));
        index_.remove(outcome.failed.slot(), outcome.failed);
        done(std::nullopt);
    };
    ++running_reads_;
    run(std::move(work), ended, [done] { done(std::nullopt); });
}

// --- changes

void DiskCache::insert(CacheRecord record) {
    const uint64_t length = record.data.size();
    if (state_ == State::closed || is_paused() ||
        queued_bytes_ - consumed_bytes_ + length > kCacheQueueBytes ||
        queue_.size() >= kCacheQueueBytes / kBlockSize) {
        status_.dropped_bytes += length;
        return;
    }
    queued_bytes_ += length;
    queue_.push_back(std::move(record));
    advance();
}

Status DiskCache::check_insertable() const {
    if (state_ == State::closed || is_stalled()) return Status(Errc::nodev);
    return is_paused() ? Status(Errc::nospc) : ok_status();
}

void DiskCache::evict(const CacheKey& key, DataRange range) {
    // Each removal may uncover an extent that it has overlapped.
    for (auto pieces = index_.find(key.name, range); !pieces.empty();
         pieces = index_.find(key.name, range)) {
        for (const ExtentIndex::Piece& piece : pieces)
            index_.remove(piece.extent.slot(), piece.extent);
    }
    advance();
}

void DiskCache::consume(uint64_t bytes) {
    CacheRecord& first = queue_.front();
    consumed_bytes_ += bytes;
    first.offset += bytes;
    first.data = first.data.slice(bytes, first.data.size() - bytes);
    if (first.data.empty()) queue_.pop_front();
}

void DiskCache::drop_queue() {
    queue_.clear();
    status_.dropped_bytes += queued_bytes_ - std::exchange(consumed_bytes_, queued_bytes_);
}

// The next part of the queue that is not cached yet. It stays at the front of the queue.
std::optional<CacheRecord> DiskCache::next_record() {
    while (!queue_.empty()) {
        const CacheRecord first = queue_.front();
        const DataRange range{first.offset, first.data.size()};
        const std::vector<ExtentIndex::Piece> pieces = index_.find(first.key.name, range);
        const std::vector<DataRange> gaps =
            pieces.size() > kPiecesPerHit ? std::vector{range} : gaps_between(pieces, range);
        if (gaps.empty() || gaps[0].offset > range.offset) {
            consume(gaps.empty() ? range.length : gaps[0].offset - range.offset);
            continue;
        }
        const uint64_t length = std::min({gaps[0].length, Slab::kRecordMax, slab_bytes_ / 8});
        return CacheRecord{first.key, first.offset, first.data.slice(0, length)};
    }
    return std::nullopt;
}

bool DiskCache::has_room(uint32_t slot, uint64_t bytes, uint64_t rows) const {
    const std::shared_ptr<Slab>& slab = directory_.slabs[slot];
    return (slab ? slab->bytes() : 0) + bytes + kBlockSize <= slab_bytes_ &&
           (slab ? slab->rows() : 0) + rows <= slab_rows_;
}

void DiskCache::start_change() {
    if (!withdrawn_.empty()) {
        auto first = withdrawn_.extract(withdrawn_.begin());
        return write({first.key(), {}, std::move(first.mapped())});
    }
    std::optional<CacheRecord> record = next_record();
    if (!record) return;
    Batch batch;
    while (batch.slot < slots_ && !has_room(batch.slot, Slab::space_for(record->data.size()), 1))
        ++batch.slot;
    if (batch.slot == slots_) {
        if (!evict_slab()) close(Status(Errc::inval, "it is too small"));
        return;
    }
    for (uint64_t bytes = 0; record && bytes < kCacheBatchBytes; record = next_record()) {
        bytes += Slab::space_for(record->data.size());
        if (!has_room(batch.slot, bytes, batch.records.size() + 1)) break;
        consume(record->data.size());
        batch.records.push_back(std::move(*record));
    }
    write(std::move(batch));
}

void DiskCache::write(Batch batch) {
    struct Written {
        std::shared_ptr<Slab> slab;
        std::vector<CachedExtent> extents = {};
    };
    const uint32_t slot = batch.slot;
    const uint64_t bytes = bytes_of_records(batch.records);
    auto work = [files = options_.files,
                 dir = directory_.path,
                 slab = directory_.slabs[slot],
                 bytes,
                 batch = std::move(batch)]() -> Result<Written> {
        Written written{slab};
        if (bytes > 0) LFS_TRY(check_reserve(*files, dir, bytes));
        if (!slab) {
            LFS_ASSIGN(written.slab, Slab::create(*files, dir, batch.slot));
        }
        LFS_ASSIGN(written.extents, written.slab->append(batch.records, batch.withdrawn));
        return written;
    };
    is_changing_ = true;
    run(std::move(work), [this, slot, bytes](const Result<Written>& written) {
        is_changing_ = false;
        if (!written) {
            status_.dropped_bytes += bytes;
            if (written.code() == Errc::nospc && is_paused()) return;
            if (written.code() != Errc::nospc || !evict_slab()) return close(written.status());
            paused_until_ = loop_.now() + kFreedSpaceDelay;
            drop_queue();
            return report(cache_problem(written.status()));
        }
        directory_.slabs[slot] = written->slab;
        if (bytes > 0) uses_[slot].used_at = loop_.now();
        uses_[slot].stored_bytes += bytes;
        for (const CachedExtent& extent : written->extents) index_.add(slot, extent);
    });
}

bool DiskCache::evict_slab() {
    enum Rank : uint8_t { mostly_withdrawn, idle, in_use };
    std::map<Rank, std::vector<uint32_t>> ranked;
    for (uint32_t slot = 0; slot < slots_; ++slot) {
        if (!directory_.slabs[slot]) continue;
        const bool is_idle = loop_.now() - uses_[slot].used_at > kSlabIdle;
        // Not by the size of its files: with small records, most of that is padding.
        const bool is_sparse = index_.bytes_in(slot) <= uses_[slot].stored_bytes / 2;
        ranked[is_sparse ? mostly_withdrawn : is_idle ? idle : in_use].push_back(slot);
    }
    if (ranked.empty()) return false;
    const std::vector<uint32_t>& candidates = ranked.begin()->second;
    const uint32_t slot = candidates[random_.below(candidates.size())];
    status_.evicted_bytes += index_.bytes_in(slot);
    index_.drop_slab(slot);
    withdrawn_.erase(slot);
    uses_[slot] = {};
    auto work = [files = options_.files,
                 dir = directory_.path,
                 slab = std::exchange(directory_.slabs[slot], nullptr),
                 slot] {
        Slab::remove(*files, dir, slot);
        return slab->bytes();
    };
    is_changing_ = true;
    run(std::move(work), [this](uint64_t) { is_changing_ = false; });
    return true;
}

}  // namespace lumeofs::client
