// SPDX-License-Identifier: Apache-2.0
#include "metad/namespace/sqlite/page_loader.h"

#include <algorithm>
#include <utility>

#include "common/base/assert.h"

namespace lumeofs::metad {
namespace {

constexpr size_t kParallelLoadsMax = 16;
constexpr size_t kLoadsPerAttemptMax = 64;
constexpr size_t kLoadsRemembered = 16 * 1024;
// The loads of one attempt should take about this long. Other requests and the syncs of the Raft
// log wait behind them on the disk.
constexpr Nanos kLoadRoundTarget = 10 * kMillisecond;

}  // namespace

PageLoader::PageLoader(Loop& loop, FileSystem& files, std::string path)
    : loop_(loop),
      file_system_(files),
      path_(std::move(path)),
      workers_(files.make_workers(loop, parent_dir(path_))) {}

Status PageLoader::open() {
    LFS_ASSIGN(files_[database], file_system_.open(path_, {.read_only = true}));
    LFS_ASSIGN(files_[wal], file_system_.open(path_ + "-wal", {.read_only = true}));
    return {};
}

void PageLoader::close() {
    workers_->wait();
    files_ = {};
}

void PageLoader::begin_attempt(bool writes) {
    LFS_ASSERT(misses_max_ == 0);
    misses_max_ = writes ? 1 : width_;
    missed_.clear();
}

PageLoader::Outcome PageLoader::read(Part part, uint64_t offset, MutableView into) {
    if (misses_max_ == 0 || !is_supported_) return Outcome::use_blocking_read;
    const Range range{part, offset, into.size()};
    if (must_stop() || missed_.contains(range)) return Outcome::missing;
    const Result<size_t> count = files_[part]->read_cached(offset, into);
    if (count && *count == into.size()) return Outcome::done;
    is_supported_ = count.code() != Errc::opnotsupp;
    if (!is_supported_ || loaded_.contains(range) || unreadable_.erase(range) != 0)
        return Outcome::use_blocking_read;
    missed_.insert(range);
    return Outcome::missing;
}

void PageLoader::load_missed(Task then) {
    const size_t count = missed_.size();
    const auto finish = std::make_shared<Task>(
        [this, count, left = count, began = loop_.now(), then = std::move(then)]() mutable {
            if (--left > 0) return;
            const Nanos took = loop_.now() - began;
            if (took > 2 * kLoadRoundTarget) width_ = std::max<size_t>(width_ / 2, 1);
            if (took < kLoadRoundTarget && count >= width_)
                width_ = std::min(width_ * 2, kLoadsPerAttemptMax);
            if (then) then();
        });
    for (const Range& range : std::exchange(missed_, {}))
        queue_.emplace_back(range, [finish] { (*finish)(); });
    start_reads();
}

void PageLoader::read_ahead(Part part, uint64_t offset, size_t length) {
    uint8_t last = 0;
    if (!is_supported_ || !files_[part] || reads_ahead_[part] ||
        files_[part]->read_cached(offset + length - 1, {&last, 1}).code() != Errc::again)
        return;
    reads_ahead_[part] = true;
    queue_.emplace_back(Range{part, offset, length}, [this, part] { reads_ahead_[part] = false; });
    start_reads();
}

void PageLoader::start_reads() {
    while (!queue_.empty() && running_ < kParallelLoadsMax) {
        const Range range = queue_.front().first;
        Task done = std::move(queue_.front().second);
        queue_.pop_front();
        ++running_;
        const auto is_complete = std::make_shared<bool>(false);
        const auto load = [file = files_[range.part].get(), range, is_complete] {
            if (file == nullptr) return false;
            Bytes bytes(range.length);
            const Result<size_t> count = file->read_at(range.offset, bytes);
            *is_complete = count && *count == range.length;
            return false;
        };
        workers_->run(load, [this, range, is_complete, done = std::move(done)] {
            --running_;
            if (!*is_complete) unreadable_.insert(range);
            note_loaded(range);
            start_reads();
            done();
            if (running_ > 0) return;
            loaded_.clear();
            load_order_.clear();
        });
    }
}

void PageLoader::note_loaded(const Range& range) {
    if (loaded_.insert(range).second) load_order_.push_back(range);
    if (load_order_.size() <= kLoadsRemembered) return;
    loaded_.erase(load_order_.front());
    load_order_.pop_front();
}

}  // namespace lumeofs::metad
