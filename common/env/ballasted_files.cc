// SPDX-License-Identifier: Apache-2.0
#include "common/env/ballasted_files.h"

#include <algorithm>

#include "common/base/log.h"

#include "common/env/io_workers.h"

namespace lumeofs {
namespace {

constexpr uint64_t kRoomStep = 64 << 10;  // a page at a time would be a sync for each

template <typename Call>
auto with_room(BallastedFiles& files, uint64_t bytes, const Call& call) {
    auto outcome = call();
    // Others may take what is given back. Each step costs a sync, so the steps grow then.
    for (int tries = 0; outcome.code() == Errc::nospc; ++tries) {
        const uint64_t step = kRoomStep << std::min(tries / 4, 20);
        if (!files.make_room(std::max(bytes, std::min(step, files.held())))) break;
        outcome = call();
    }
    return outcome;
}

class BallastedFile final : public File {
public:
    BallastedFile(BallastedFiles& files, std::unique_ptr<File> below)
        : files_(files), below_(std::move(below)) {}

    Result<size_t> read_at(uint64_t offset, MutableView into) override {
        return below_->read_at(offset, into);
    }
    Result<size_t> read_cached(uint64_t offset, MutableView into) override {
        return below_->read_cached(offset, into);
    }
    Status write_at(uint64_t offset, View bytes) override {
        return with_room(files_, bytes.size(), [&] { return below_->write_at(offset, bytes); });
    }
    Status write_vector_at(uint64_t offset, const std::vector<View>& parts) override {
        uint64_t bytes = 0;
        for (const View& part : parts) bytes += part.size();
        return with_room(files_, bytes, [&] { return below_->write_vector_at(offset, parts); });
    }
    Status truncate(uint64_t size) override { return below_->truncate(size); }
    Status allocate(uint64_t offset, uint64_t length) override {
        return with_room(files_, length, [&] { return below_->allocate(offset, length); });
    }
    Status sync() override { return below_->sync(); }
    Result<uint64_t> size() override { return below_->size(); }

private:
    BallastedFiles& files_;
    const std::unique_ptr<File> below_;
};

}  // namespace

Status BallastedFiles::open_ballast() {
    const std::lock_guard guard(mutex_);
    return ballast_.open();
}

Status BallastedFiles::fill(uint64_t bytes) {
    const std::lock_guard guard(mutex_);
    wanted_ = bytes;
    return ballast_.fill(bytes);
}

uint64_t BallastedFiles::held() const {
    const std::lock_guard guard(mutex_);
    return ballast_.held();
}

bool BallastedFiles::make_room(uint64_t bytes) {
    const std::lock_guard guard(mutex_);
    if (ballast_.held() == 0 || ballast_.held() < bytes) return false;
    const Result<bool> given = ballast_.give(std::min(ballast_.held(), std::max(bytes, kRoomStep)));
    if (!given) LFS_LOG(error, "the reserved space cannot be used: {}", given.status().to_string());
    return given && *given;
}

Result<std::unique_ptr<File>> BallastedFiles::open(const std::string& path,
                                                   const OpenOptions& options) {
    LFS_ASSIGN(auto file, with_room(*this, kRoomStep, [&] { return below_.open(path, options); }));
    return std::unique_ptr<File>(std::make_unique<BallastedFile>(*this, std::move(file)));
}

Status BallastedFiles::remove(const std::string& path) {
    LFS_TRY(below_.remove(path));
    const std::lock_guard guard(mutex_);
    return ballast_.held() < wanted_ ? ballast_.fill(wanted_) : ok_status();
}

Status BallastedFiles::rename(const std::string& from, const std::string& to) {
    return with_room(*this, kRoomStep, [&] { return below_.rename(from, to); });
}

Status BallastedFiles::make_dirs(const std::string& path) { return below_.make_dirs(path); }
Result<std::vector<std::string>> BallastedFiles::list(const std::string& dir) {
    return below_.list(dir);
}
Result<bool> BallastedFiles::exists(const std::string& path) { return below_.exists(path); }
Status BallastedFiles::sync_dir(const std::string& dir) { return below_.sync_dir(dir); }
Result<DiskSpace> BallastedFiles::space(const std::string& dir) { return below_.space(dir); }
Result<std::unique_ptr<FileLock>> BallastedFiles::lock(const std::string& path) {
    return below_.lock(path);
}

std::unique_ptr<IoWorkers> BallastedFiles::make_workers(Loop& loop, const std::string& dir) {
    return below_.make_workers(loop, dir);
}

}  // namespace lumeofs
