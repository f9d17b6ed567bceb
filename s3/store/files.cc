// SPDX-License-Identifier: Apache-2.0
#include "s3/store/files.h"

#include <algorithm>
#include <map>
#include <mutex>

namespace lumeofs::s3::store {
namespace {

// Each connection bounds its own write buffer. This bounds their sum, for many access keys.
class WriteBudget {
public:
    void count(const Connection& fs, int change) {
        const std::lock_guard lock(mutex_);
        bodies_ += change;
        if ((by_connection_[fs.get()] += change) == 0) by_connection_.erase(fs.get());
    }
    uint64_t unsynced_bytes_per_body() {
        constexpr size_t kFullBuffers = 2;
        const std::lock_guard lock(mutex_);
        if (by_connection_.size() <= kFullBuffers) return UINT64_MAX;
        return kFullBuffers * kClientDirtyBytesMax / static_cast<uint64_t>(bodies_);
    }

private:
    std::mutex mutex_;
    std::map<const client::RemoteFs*, int> by_connection_;
    int bodies_ = 0;
};
WriteBudget g_write_budget;

}  // namespace

Status for_each_entry(const Connection& fs,
                      client::SortedRange range,
                      const std::function<Status(const FoundEntry&)>& visit) {
    for (;;) {
        LFS_ASSIGN(const client::SortedPage page, entries(fs).read_sorted(range));
        for (const FoundEntry& entry : page.entries) LFS_TRY(visit(entry));
        if (!page.next) return {};
        range.from = *page.next;
    }
}

Result<std::unique_ptr<OpenFile>> OpenFile::adopt(const Connection& fs,
                                                  const Result<client::Opened>& opened) {
    LFS_TRY(opened);
    return std::make_unique<OpenFile>(fs, *opened);
}

Result<std::unique_ptr<OpenFile>> OpenFile::to_read(const Connection& fs, const FoundEntry& entry) {
    if (!entry.is_readable) return Errc::acces;
    LFS_ASSIGN(std::unique_ptr<OpenFile> file, adopt(fs, fs->open(entry.attr.ino)));
    file->read_share_.emplace(fs);
    return file;
}

// Each step has its own timeout. Only a chunk that may be shared must go in one step.
Status OpenFile::copy_from(const OpenFile& source, client::DataRange range, uint64_t offset) const {
    constexpr uint64_t kStepBytes = uint64_t{4} << 20;
    g_write_budget.count(fs_, 1);
    Status status;
    for (uint64_t done = 0; done < range.length && status.is_ok();) {
        const uint64_t from = range.offset + done, to = offset + done;
        const bool may_share = from % kChunkSize == 0 && to % kChunkSize == 0;
        const uint64_t step =
            std::min(range.length - done, may_share ? kChunkSize : kStepBytes - to % kStepBytes);
        status = entries(fs_).copy(source.file_.handle, {from, step}, file_.handle, to);
        if (status.is_ok() && g_write_budget.unsynced_bytes_per_body() != UINT64_MAX)
            status = sync();
        done += step;
    }
    g_write_budget.count(fs_, -1);
    return status;
}

Body::Body(std::unique_ptr<OpenFile> file, client::DataRange range)
    : file_(std::move(file)), offset_(range.offset), end_(range.end()) {
    if (file_) g_write_budget.count(file_->connection(), 1);
}

Body::~Body() {
    if (file_) g_write_budget.count(file_->connection(), -1);
}

Status Body::append(View data) {
    constexpr uint64_t kPieceBytes = uint64_t{1} << 20;
    if (data.size() > end_ - offset_ - filled_)
        failure_ = Status(Errc::inval, "The body is longer than announced.");
    while (!data.empty() && failure_.is_ok()) {
        if (piece_.empty())
            piece_ =
                Buffer::allocate(std::min(end_ - offset_, kPieceBytes - offset_ % kPieceBytes));
        const size_t count = std::min(data.size(), piece_.size() - filled_);
        std::copy_n(data.data(), count, piece_.mutable_data() + filled_);
        filled_ += count;
        data = data.subspan(count);
        if (!file_ || filled_ < piece_.size()) continue;
        piece_.precompute_checksums();
        if (on_piece) on_piece(piece_);
        failure_ = file_->write(offset_, std::exchange(piece_, {}));
        unsynced_ += filled_;
        offset_ += std::exchange(filled_, 0);
        if (failure_.is_ok() && offset_ < end_ &&
            unsynced_ >= g_write_budget.unsynced_bytes_per_body()) {
            failure_ = file_->sync();
            unsynced_ = 0;
        }
    }
    return failure_;
}

Result<EntryChange> Body::finish() {
    LFS_TRY(failure_);
    if (offset_ + filled_ != end_ && !may_end_early_)
        return Status(Errc::inval, "The body is shorter than announced.");
    if (!file_) return EntryChange{.data = piece_.view().first(filled_)};
    if (filled_ > 0) failure_ = file_->write(offset_, piece_.slice(0, filled_));
    if (failure_.is_ok()) failure_ = file_->finish_writing();
    LFS_TRY(failure_);
    return EntryChange{.action = EntryChange::Action::link, .source = file_->ino()};
}

}  // namespace lumeofs::s3::store
